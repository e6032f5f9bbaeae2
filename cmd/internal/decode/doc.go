// Package decode turns the keys and values of records into JSON and back, for klamm topic consume,
// klamm topic produce and the console.
//
// The brokers' own decoders read the internal topics. Other data is decoded if it names a schema in
// a Confluent-compatible registry: by a zero byte and the schema's ID at its start, or by an ID or
// a GUID in the header __key_schema_id or __value_schema_id. The schema may be Avro, Protobuf or
// JSON Schema, and may refer to others. Local .proto files can take the registry's place.
//
// Data that does not fit its schema stays as it is, with the reason in Record.DecodeError. A
// registry that does not respond is an error, because a filter would otherwise miss records.
//
// Anyone who may write to a topic chooses what is decoded, so every limit is checked before the
// memory is allocated. The Avro codec is our own: it writes JSON as it reads, and ignores what the
// encoding does not depend on, such as the spelling of names. Protobuf is printed in the same way.
// Before the libraries get a Protobuf schema, or JSON that is to be encoded, the package walks it
// and checks the memory that it would need against a budget. One key or value is decoded at a time,
// and one schema is compiled at a time.
//
// Nodes link this package, so it must do no work before its first use.
//
// Start reading at Decoder.Decode and Encoder.Encode.
package decode
