// Package protocol defines the basic types of Kafka's wire protocol: IDs, names, API keys with
// their versions, request and response headers, and error codes. It is imported throughout klamm,
// and the only klamm package that it imports is internal/wire.
//
// It owns what two packages must agree on to talk to a client or to each other.
// The bodies of requests and responses are the structs of franz-go's kmsg, which
// were compared byte for byte with Kafka 4.4. Record batches are in protocol/batch, and connections
// are in protocol/server and protocol/client.
//
// An error that is meant for a client is an Error. Wrap it with %w to add context, or create it
// with Errorf if the API's response carries an error message. CodeOf turns any error into the code
// of a response.
//
// The table in apis.go lists the APIs and versions of Kafka 4.4.0. kmsg can decode some versions
// that Kafka has dropped, so the table, not kmsg, decides which versions are supported.
//
// Start reading at ids.go.
package protocol
