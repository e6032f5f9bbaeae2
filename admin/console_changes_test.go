package admin_test

import (
	"net/http"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/klamm/klamm/admin/console"
)

func TestConsoleAppliesWhatWasConfirmed(t *testing.T) {
	n := startNode(t, map[string]string{"num.partitions": "2"})
	s := n.startConsole(console.Config{AllowChanges: true})

	form := s.Shows("/new-topic", http.StatusOK)
	for fields, problem := range map[string]string{"name=a+b": "a name has up to", "name=a&replicas=3": "eplication factor", "name=a&configs=retention=1": "retention"} {
		s.Post("/new-topic", form, fields, http.StatusUnprocessableEntity, problem, "Review")
	}
	s.Post("/new-topic", form, "name=brief&configs=retention.ms=7", http.StatusOK, "retention.ms is 7")
	s.Post("/new-topic", form, "name=week&configs=retention.ms=7d", http.StatusOK, "retention.ms=604800000 (7d)")
	s.Post("/new-topic", form, "name=strict&configs=min.insync.replicas=5", http.StatusOK, "min.insync.replicas is 5")
	review := s.Post("/new-topic", form, "name=prices&configs=cleanup.policy=compact", http.StatusOK, "Partitions 2 Replication factor 1 Configs cleanup.policy=compact")
	s.Shows("/topic?name=prices", http.StatusNotFound)
	s.Post("/confirm", review, "name=other", http.StatusOK, "Created the topic prices")
	s.Shows("/topic?name=prices", http.StatusOK, "Partitions 2", "cleanup.policy=compact")
	s.Post("/new-topic", form, "name=prices", http.StatusUnprocessableEntity, "already exists")
	s.Post("/send", s.Shows("/send?name=prices", http.StatusOK), "value=1", http.StatusUnprocessableEntity, "needs a key")

	n.createTopic("orders", 1)
	form = s.Shows("/send?name=orders", http.StatusOK)
	s.Post("/send", form, "partition=1", http.StatusUnprocessableEntity, "has no partition")
	review = s.Post("/send", form, "key=k&value={broken&headers=a=b", http.StatusOK, "not valid JSON", "Key k Value {broken Headers a=b")
	for range 3 {
		s.Post("/confirm", review, "", http.StatusOK, "Sent the record")
	}
	s.Shows("/search?name=orders", http.StatusOK, "Showing 1,", "Key k Value {broken Headers a : b")

	n.produce("orders", "b", "c")
	n.commit("billing", "orders", 1)
	s.Shows("/send?name=__consumer_offsets", http.StatusBadRequest, "internal topic")
	form = s.Shows("/reset?id=billing", http.StatusOK)
	s.Post("/reset", form, "to=soon", http.StatusUnprocessableEntity, "is not a position")
	s.Post("/reset", form, "to=99&topic=orders&partitions=0,0", http.StatusOK, "Partitions 1", "orders-0 1 3 skips 2 limited to the log")
	review = s.Post("/reset", form, "to=end", http.StatusOK, "orders-0 1 3 skips 2")
	n.produce("orders", "d")
	s.Post("/confirm", review, "", http.StatusOK, "Done")
	s.Shows("/group?id=billing", http.StatusOK, "orders-0 – 3 4 1")

	n.createTopic("again", 1)
	n.produce("again", "a")
	review = s.Post("/reset", form, "to=end&topic=again", http.StatusOK, "again-0")
	n.must(n.admin.DeleteTopic(t.Context(), "again"))
	n.createTopic("again", 1)
	s.Post("/confirm", review, "", http.StatusBadGateway, "has been deleted and created again")

	review = s.Post("/reset", form, "to=start", http.StatusOK, "orders-0 3 0 reads 3 again")
	n.commit("billing", "orders", 4)
	s.Post("/confirm", review, "", http.StatusConflict, "from 3 to 4 since the review")
	review = s.Post("/reset", form, "to=start", http.StatusOK)
	n.newClient(kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders"), kgo.DisableAutoCommit())
	s.AwaitText("/group?id=billing", "Stable")
	s.Post("/confirm", review, "", http.StatusBadGateway, "stop the group's members")
	s.Post("/reset", form, "to=start", http.StatusUnprocessableEntity, "stop the group's members")
	s.Shows("/group?id=billing", http.StatusOK, " 4 4 0")
}

func TestConsoleWarnsOfPartitionThatIsNotTheKeys(t *testing.T) {
	n := startNode(t, nil)
	n.createTopic("people", 6)
	s := n.startConsole(console.Config{AllowChanges: true})
	form := s.Shows("/send?name=people", http.StatusOK, "murmur2", "a key that librdkafka wrote")
	s.Post("/send", form, "key=foobar&null=1&partition=1", http.StatusOK, "only in partition 1", "puts that key in partition 0")
	s.Post("/confirm", s.Post("/send", form, "key=foobar&value=a", http.StatusOK), "", http.StatusOK, "Sent the record")
	s.Shows("/search?name=people&partition=0", http.StatusOK, "Key foobar")
}

func TestConsoleSuggestsFiltersAndConditions(t *testing.T) {
	n := startNode(t, nil)
	n.createTopic("orders", 1)
	s := n.startConsole(console.Config{})
	s.Shows("/search?name=orders&where=status==PAID", http.StatusBadRequest, "write value.status")
	s.Shows("/search?name=orders&where=header.source==web", http.StatusBadRequest, "enter header:source=web as a filter")
	s.Shows("/search?name=orders&q=header.source==web", http.StatusOK, "To compare a header, enter header:source=web")
}
