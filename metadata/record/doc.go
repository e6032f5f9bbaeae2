// Package record defines Kafka's metadata records (KRaft) and their encoding.
//
// A Record is one change of cluster metadata, such as a new topic. A Control record
// describes the log itself, such as a leader change or the start of a snapshot. Both
// are plain structs, which package metadata interprets.
//
// The encoding is Kafka's, including the record versions that metadata.version selects:
//
//	frame := record.AppendFrame(nil, &record.Topic{Name: "orders", TopicID: id}, level)
//	rec, err := record.ReadFrame(frame)
//	b := record.EncodeBatch(records, level, baseOffset, epoch, timestampMs)
//	err = record.Each(b, func(e record.Entry) error { ... })
//
// Each record defines its layout once, in walk, for writing, reading and printing. All
// records and versions of Kafka 4.4 can be read, including those that klamm never
// writes; any other is an error. Decoded records do not alias the input, and lengths
// are checked before memory is allocated.
//
// klamm adds tagged fields, such as the cause of a record (cause.go) and the ID of the remote
// store. Unlike Kafka, it drops unknown tagged fields when it decodes a record.
//
// Start reading at records.go, then layout.go, frame.go and batch.go.
package record
