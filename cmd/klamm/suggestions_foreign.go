package main

// This file has what users of Kafka's tools, kcat and rpk type. A test checks that klamm has the
// flags and commands in each advice, and none of the foreign ones.

// foreignObjectFlags name an object that klamm's commands take as an argument.
const foreignObjectFlags = "--topic -t --topics --topic-list --group -G --entity-name --name --transactional-id --controller-id --id --feature --files"

// foreignConnectionFlags are tried for every command that connects to a cluster.
var foreignConnectionFlags = []foreign{
	{"", "--brokers --broker-list --bootstrap-servers --bootstrap --zookeeper", "use -b HOST:PORT"},
	{"", "--consumer.config --producer.config --consumer-config --producer-config --admin.config --config-file -F", "use --command-config FILE"},
	{
		"", "-X --consumer-property --producer-property --command-property --tls-enabled --tls-truststore --tls-cert --tls-key",
		"put client properties into the file of --command-config, or save them with klamm profile set",
	},
	{"", "--user --sasl-username", "use --username"},
	{"", "-J", "use --json"},
}

var foreignFlags = []foreign{
	{"klamm", "-C", "use klamm topic consume TOPIC"},
	{"klamm", "-P", "use klamm topic produce TOPIC"},
	{"klamm", "-L", "use klamm topic describe TOPIC, or klamm broker list"},

	{"topic consume", "--from-beginning", "that is the default without a committed offset; or use --from start"},
	{"topic consume", "-o --offset", "use --from with start, end, an offset, -10 or a time, and --until"},
	{"topic consume", "--max-messages -c", "use --num"},
	{"topic consume", "--partition", "use --partitions"},
	{"topic consume", "-G", "use --group"},
	{"topic consume", "--timeout-ms", "use --exit-at-end"},
	{"topic consume", "--isolation-level", "use --read-committed"},
	{"topic consume", "--property --formatter-property --formatter --meta-only", "use --key-separator, --format or --json"},
	{"topic consume", "-r -s --use-schema-registry", "use --schema-registry URL"},
	{"topic consume", "--include --whitelist --regex", "name each topic as an argument"},
	{"topic consume, topic produce", "-C -P", "leave it out"},
	{"topic produce", "--property --reader-property", "use --key-separator, --header, or --input json"},
	{"topic produce", "--compression-codec", "use --compression"},
	{"topic produce", "--request-required-acks --acks --sync", "leave it out; the command waits for all in-sync replicas"},
	{"topic produce", "--schema-id", "use --value-schema ID"},
	{"topic produce", "--schema-key-id", "use --key-schema ID"},
	{"topic produce", "--schema-type", "use --value-message"},
	{"topic produce", "-l", "pipe the file in for a record per line, or use --file for one record"},

	{"topic create, topic alter", "--replicas", "use --replication-factor"},
	{"topic create, topic alter", "--topic-config --set --add-config", "use --config KEY=VALUE"},
	{"topic create", "--replica-assignment", "create the topic, and then use klamm partition move"},
	{"topic alter", "--delete-config", "use --unset KEY"},
	{"topic list, topic describe", "--under-replicated-partitions --unavailable-partitions --under-min-isr-partitions --at-min-isr-partitions", "use klamm cluster health"},
	{"topic list, topic describe, topic delete", "--regex -r", "give a pattern as an argument, such as 'test-*'"},
	{"topic delete-records", "--offset --offset-json-file", "use --before POSITION"},

	{"group reset-offsets", "--to-earliest", "use --to start"},
	{"group reset-offsets", "--to-latest", "use --to end"},
	{"group reset-offsets", "--to-offset", "use --to OFFSET"},
	{"group reset-offsets", "--to-datetime", "use --to 2026-01-31T12:00:00Z"},
	{"group reset-offsets", "--by-duration", "use --to 15m"},
	{"group reset-offsets", "--to-file", "use --from-file"},
	{"group reset-offsets", "--to-group", "use --from-group"},
	{"group reset-offsets", "--topics", "use --topic"},
	{"group reset-offsets", "--all-topics", "that is the default"},
	{"group reset-offsets, partition move, cluster rebalance", "--execute", "the command shows the change and asks; --yes skips the question"},
	{"group describe", "--all-groups", "give the pattern '*'"},
	{"group describe", "--members --state --offsets --verbose", "leave it out; the command shows all of that"},

	{"config describe, config set, config unset", "--entity-type --entity-name --entity-default --broker --broker-defaults --topic", "name the resource as an argument: topics/NAME, groups/NAME, brokers/ID or brokers"},
	{"config set", "--add-config --set", "give each KEY=VALUE as an argument"},
	{"config set", "--delete-config --delete", "use klamm config unset"},
	{"config", "--alter", "use klamm config set, or klamm config unset"},
	{"quota set, quota unset", "--entity-type --entity-name --entity-default --add-config --delete-config --add", "write klamm quota set users/alice producer_byte_rate=1MB"},
	{"acl", "--remove", "use klamm acl delete"},
	{
		"acl add, acl delete", "--allow-principal --deny-principal --operation --topic --group --cluster --transactional-id --producer --consumer",
		"give the principal, the operations and the resource as arguments: User:alice read,describe topic:orders, with --deny to forbid",
	},
	{"acl add, acl delete", "--allow-host --deny-host", "use --host"},
	{"acl add, acl delete", "--resource-pattern-type", "use --prefixed"},
	{"acl delete, topic delete, group delete", "--force --no-confirm", "use --yes"},
	{"partition elect, partition recover", "--all-topic-partitions", "use --all"},
	{"partition elect", "--election-type", "it holds preferred elections; for an unclean one, use klamm partition recover"},
	{"reassign", "--verify", "use klamm reassign status"},
	{"reassign", "--generate --topics-to-move-json-file", "use klamm cluster rebalance --save FILE"},
	{"reassign", "--execute --reassignment-json-file", "use klamm reassign apply FILE"},
	{"feature upgrade, feature downgrade", "--release-version --metadata", "write metadata.version=RELEASE"},

	{"metadata show, metadata explain, metadata digest, metadata save", "--from --since", "the command reads one state, --at a moment; for a range, use klamm metadata history"},
	{"server", "-c --config", "give the file as an argument: klamm server server.properties"},
}

var foreignCommands = []foreign{
	{"klamm", "consume kafka-console-consumer", "use klamm topic consume"},
	{"klamm", "produce kafka-console-producer", "use klamm topic produce"},
	{"klamm", "kafka-topics", "use klamm topic"},
	{"klamm", "consumer consumer-group consumer-groups kafka-consumer-groups", "use klamm group"},
	{"klamm", "kafka-configs", "use klamm config, klamm quota or klamm user"},
	{"klamm", "security kafka-acls", "use klamm acl or klamm user"},
	{"klamm", "kafka-reassign-partitions", "use klamm reassign or klamm cluster rebalance"},
	{"klamm", "kafka-leader-election", "use klamm partition elect or klamm partition recover"},
	{"klamm", "kafka-metadata-quorum", "use klamm quorum"},
	{"klamm", "kafka-storage format", "use klamm storage format"},
	{"klamm", "start kafka-server-start", "use klamm server"},
	{"klamm", "health status", "use klamm cluster health"},
	{"klamm", "history timeline", "use klamm metadata history"},
	{"klamm", "transaction transactions", "use klamm txn"},
	{"klamm", "context", "use klamm profile"},
	{"klamm", "ui", "use klamm console"},
	{"topic", "add-partitions", "use klamm topic alter --partitions"},
	{"topic", "alter-config", "use klamm config set"},
	{"topic", "trim-prefix trim", "use klamm topic delete-records"},
	{"group", "seek", "use klamm group reset-offsets"},
	{"group", "offset-delete", "use klamm group delete-offsets"},
	{"group", "lag", "use klamm group describe"},
	{"cluster", "info metadata status", "use klamm cluster health or klamm broker list"},
	{"cluster", "config", "use klamm config"},
	{"cluster", "logdirs", "use klamm disk list"},
	{"config", "get", "use klamm config describe"},
	{"config", "alter", "use klamm config set"},
	{"acl", "create", "use klamm acl add"},
	{"user", "create add", "use klamm user set"},
	{"quorum", "describe", "use klamm quorum status"},
	{"topic, group, acl, user, quota, broker, txn, token, profile", "ls", "use list"},
	{"topic, group, acl, user, profile", "rm remove", "use delete"},
}
