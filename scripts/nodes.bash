# The processes of a local cluster's nodes, for scripts/cluster and the launcher of Kafka. NODE is a node's
# directory, with its server.properties, log and pid.

# running PID: the process exists and is no zombie. Its state is read once, because it can be reaped at any moment.
running() {
  local status
  if [[ ! -d /proc/self ]]; then
    kill -0 "$1" 2>/dev/null
    return
  fi
  status=$(cat "/proc/$1/status" 2>/dev/null) && [[ $status =~ State:[[:space:]]*([A-Za-z]) && ${BASH_REMATCH[1]} != [ZX] ]]
}

# alive NODE: the process in the pid file is this node's server. The ID alone proves nothing: the system reuses
# it, and a copy of the directory has the ID of the original.
alive() {
  local pid command
  [[ -f $1/pid ]] && pid=$(<"$1/pid") && [[ $pid =~ ^[0-9]+$ ]] && running "$pid" || return 1
  [[ ! /proc/$pid/fd/1 -ef $1/log ]] || return 0 # this also holds after the directory has been moved
  if [[ -d /proc/self ]]; then
    command=$(tr '\0' ' ' 2>/dev/null <"/proc/$pid/cmdline")
  else
    command=$(ps -ww -o command= -p "$pid")
  fi
  [[ ${command% } =~ \ (server|kafka\.Kafka)\ (/.*/server\.properties)$ && ${BASH_REMATCH[2]} -ef $1/server.properties ]]
}

# addresses NODE prints HOST:PORT for each listener. As in the server, the last line for a key counts.
addresses() {
  [[ ! -f $1/server.properties ]] || sed -n 's/^listeners=//p' "$1/server.properties" | tail -n 1 | tr , '\n' | sed 's#.*://##; s/^:/localhost:/; s/[][]//g'
}

accepts() { (exec 3<>"/dev/tcp/${1%:*}/${1##*:}") 2>/dev/null; } # HOST:PORT

# listens NODE PORT: the socket that listens on the port belongs to the node. Without /proc, only the check
# before the launch tells.
listens() {
  local sockets inode
  [[ -r /proc/net/tcp ]] || return 0
  sockets=$(readlink "/proc/$(<"$1/pid")"/fd/* 2>/dev/null || true)
  for inode in $(cat /proc/net/tcp /proc/net/tcp6 2>/dev/null | grep -F ' 0A ' | tr -s ' ' | cut -d : -f 3- |
    grep "^$(printf %04X "$2") " | cut -d ' ' -f 9); do
    [[ $sockets != *"socket:[$inode]"* ]] || return 0
  done
  return 1
}

require_node() { # NODE
  [[ -d $1 ]] && return
  echo "there is no node ${1##*/node} in ${1%/*}" >&2
  exit 1
}

# launch NODE COMMAND... starts a node's server in the background, unless it is running.
launch() {
  local node=$1 address
  shift
  require_node "$node"
  if alive "$node"; then
    echo "node ${node##*/node} is running already" >&2
    return
  fi
  for address in $(addresses "$node"); do
    if accepts "$address"; then
      echo "node ${node##*/node} cannot start: another process listens on $address; stop it, or choose another port" >&2
      echo "nodes that have started keep running; end them with: ${0##*/} stop ${node%/*}" >&2
      exit 1
    fi
  done
  setsid nohup "$@" "$node/server.properties" >>"$node/log" 2>&1 </dev/null &
  echo $! >"$node/pid"
  # The process has the command line of this shell at first.
  for _ in $(seq 500); do
    if alive "$node" || ! running $!; then return 0; fi
    sleep 0.01
  done
}

# await_nodes PROBE SECONDS NODE... waits until each node has the port of its first listener, and PROBE HOST:PORT succeeds.
await_nodes() {
  local probe=$1 limit=$2 node address deadline
  shift 2
  for node in "$@"; do
    address=$(addresses "$node" | sed -n 1p) deadline=$((SECONDS + limit))
    until listens "$node" "${address##*:}" && "$probe" "$address"; do
      if ! running "$(<"$node/pid")"; then
        echo "node ${node##*/node} exited; the end of $node/log:" >&2
        tail -n 5 "$node/log" >&2
        exit 1
      fi
      if ((SECONDS > deadline)); then
        echo "node ${node##*/node} at $address is not responding; see $node/log" >&2
        exit 1
      fi
      sleep 0.1
    done
  done
}

# signal_node NODE SIGNAL signals a node and waits for its end. It kills the node after 20 s.
signal_node() {
  local pid
  alive "$1" || return 0
  pid=$(<"$1/pid")
  kill -"$2" "$pid"
  for _ in $(seq 400); do
    running "$pid" || return 0
    sleep 0.05
  done
  if alive "$1"; then kill -KILL "$pid" 2>/dev/null || true; fi
}
