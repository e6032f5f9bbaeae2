// Package api holds the handlers of a broker's client listeners, one file per API.
//
// A handler validates a decoded request, delegates the work, and builds the response
// that Kafka 4.4 would send, including its error messages. The only state here is the
// queue of topics to auto-create.
//
//	broker/replica            Produce, ListOffsets
//	broker/internal/fetch     Fetch
//	broker/coordinator        groups and their offsets
//	broker/internal/txn       transactions
//	broker/controllerclient   metadata changes, DescribeQuorum
//	the applied image         Metadata, FindCoordinator and other reads
//
// APIs that controllers also serve are in the top-level package api.
//
// Handlers run on their connection's goroutine and wait in Answer.Wait. Transactions have two
// exceptions. A Produce request that begins a transaction in a partition first waits for the
// transaction coordinator. A request that would start a transaction first waits for
// txn.Service.Available, which checks that the brokers support transactions. AutoCreate.Run is the
// only background goroutine. A request can repeat a name, and a handler must not copy a large
// result for each repetition. The server limits the entries of a request and the encoded size of a
// response, but not the memory in which a handler builds the response.
//
// Differences from Kafka:
//   - CreateTopics and DeleteTopics respond once this broker has applied the change.
//   - DeleteRecords responds once a crash cannot bring the records back.
//   - The broker catches up with the controller before it reports an unknown topic.
//   - The broker closes the connection instead of sending a Metadata response that lists no broker.
//
// Start reading at Admin.APIs, NewProduce and Groups.respondAfter.
package api
