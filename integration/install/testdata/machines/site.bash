# The workstation's shell reads this file, in network, mount and PID namespaces of its own.
# A machine is a set of namespaces, with private copies of /etc, /usr and /var. Its state is in /run/site/NAME.
mount -t tmpfs tmpfs /run # also hides the real systemd
mkdir /run/site
{
  echo 127.0.0.1 localhost
  echo 10.74.0.254 workstation
  for i in 1 2 3 4 5 6; do echo 10.74.0.$i node$i; done
} >/run/site/hosts
mount --bind /run/site/hosts /etc/hosts
ip link set lo up
ip link add site type bridge
ip address add 10.74.0.254/24 dev site
ip link set site up

# The test has already built the package.
make() { :; }

# new_machine NAME starts an empty machine. An earlier one of that name loses its power and its disks.
new_machine() {
  local state=/run/site/$1 number=${1#node} dir pid
  if [[ -d $state ]]; then
    ip link delete "$1"
    kill -9 $(cat "$state"/*.pid)
    mv "$state" "$(mktemp -u /run/site/.lost.XXXXXX)"
  fi
  mkdir -p "$state"/{home,{etc,usr,var}/{upper,work}}
  (unshare --net --mount --uts sh -c 'echo $$ >"$0"; exec sleep infinity' "$state/machine.pid" &)
  until [[ -s $state/machine.pid ]]; do sleep 0.01; done
  pid=$(<"$state/machine.pid")
  for dir in etc usr var; do
    ssh "$1" mount -t overlay overlay -o "lowerdir=/$dir,upperdir=$state/$dir/upper,workdir=$state/$dir/work" /$dir || return
  done
  ssh "$1" "mkdir /var/lib/klamm; mount -t tmpfs -o mode=755 tmpfs /var/lib/klamm" # the data disk
  # A fixed hardware address keeps the neighbours' caches valid when a machine is replaced.
  ip link add "$1" type veth peer name eth0 address 02:00:00:00:00:0$number netns "$pid"
  ip link set "$1" master site up
  ssh "$1" "hostname $1; cp /run/site/hosts /etc/hosts; ip link set lo up; ip address add 10.74.0.$number/24 dev eth0; ip link set eth0 up"
}
