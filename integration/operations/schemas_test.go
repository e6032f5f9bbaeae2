//go:build integration

package operations

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"

	"github.com/klamm/klamm/integration/harness"
	"github.com/klamm/klamm/integration/internal/check"
)

// These tests need no JVM, and so run in the gate. integration/clients has the same tasks with a real registry.

const (
	// avroKey is the text c7 with schema 1. It is as long as a Java long.
	avroKey = "\x00\x00\x00\x00\x01\x04c7"
	// paidOrder is {"status":"PAID"} with schema 2. An enum is stored as its index.
	paidOrder = "\x00\x00\x00\x00\x02\x02"
	// numberKey is 1700000000 as a Java long, which looks like data of schema 101.
	numberKey = "\x00\x00\x00\x00\x65\x53\xf1\x00"
)

// startOrderRegistry serves the subjects of the topic orders, a JSON Schema with the ID 3, and Avro's long
// with the ID 4.
func startOrderRegistry(t *testing.T) *httptest.Server {
	const order = `{"type":"record","name":"Order","fields":[{"name":"status","type":{"type":"enum","name":"S","symbols":["NEW","PAID"]}}]}`
	key, value := fmt.Sprintf(`{"id":1,"schema":%q}`, `"string"`), fmt.Sprintf(`{"id":2,"schema":%q}`, order)
	responses := map[string]string{
		"/schemas/ids/1":                         key,
		"/schemas/ids/2":                         value,
		"/schemas/ids/3":                         `{"schemaType":"JSON","schema":"{}"}`,
		"/schemas/ids/4":                         fmt.Sprintf(`{"schema":%q}`, `"long"`),
		"/subjects/orders-key/versions/latest":   key,
		"/subjects/orders-value/versions/latest": value,
	}
	registry := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if response, ok := responses[r.URL.Path]; ok {
			fmt.Fprint(w, response)
		} else {
			http.Error(w, `{"error_code":40401}`, http.StatusNotFound)
		}
	}))
	t.Cleanup(registry.Close)
	return registry
}

// withRegistry returns a shell whose client properties name a registry.
func (s shell) withRegistry(url string) shell {
	path := filepath.Join(s.T.TempDir(), "client.properties")
	check.WriteFile(s.T, path, "schema.registry.url="+url+"\n")
	return s.as(path)
}

// printsOnly expects an output without any warning.
func (s shell) printsOnly(line, want string) {
	s.T.Helper()
	check.Equal(s.T, line, s.run(line), result{stdout: want})
}

func TestSearchDecodesWhatItCanAndSaysWhatItCannot(t *testing.T) {
	s := startNode(t)
	registry := startOrderRegistry(t)
	known := s.withRegistry(registry.URL)
	s.expect(0, "topic create orders counts documents hashes fields -p 1")
	s.typing("\x00\x7f and the rest of a hash=a").expect(0, "topic produce hashes -K =")
	s.typing(avroKey+"="+paidOrder).expect(0, "topic produce orders -K =")
	s.typing(numberKey+"=seven").expect(0, "topic produce counts -K =")
	s.typing("\x00\x00\x00\x00\x03"+`{"id":  1}`).expect(0, "topic produce documents")

	for _, filter := range []string{"--filter PAID", "--filter key=c7", "--filter value~PA.D", "--where value.status==PAID"} {
		s.expect(1, "topic consume orders -e "+filter, "the search is incomplete: 1 record(s)", "pass --schema-registry")
		known.printsOnly("topic consume orders -e "+filter, paidOrder+"\n")
	}
	known.printsOnly("topic consume orders -e --filter NEW", "")
	s.printsOnly("topic consume orders -e --filter NEW --decode=false", "")
	check.Equal(t, "the JSON of a match", known.expect(0, "topic consume orders -e --json --filter PAID"), s.expect(0, "topic consume orders -e --json"))
	known.expect(0, `topic consume documents -e --filter :\x20\x201`, `{"id": 1}`)
	s.expect(0, "topic consume orders -e", "the ID of schema 2; to decode it, pass --schema-registry")
	known.expect(1, "topic consume counts -e --filter key=seven", "schema 101: the registry does not have it", "--decode=false")
	s.typing(paidOrder+"=a").expect(0, "topic produce fields -K =")
	known.expect(1, "topic consume fields -e --filter key=PAID", "whose key has fields")
	known.printsOnly(`topic consume fields -e --filter key={"status":"PAID"}`, "a\n")

	registry.Close()
	known.expect(1, "topic consume orders -e --filter PAID", "from the registry", "the search is incomplete")
	for _, user := range []shell{s, known} {
		user.printsOnly("topic consume hashes -e --filter key=a", "")
		user.printsOnly("topic consume counts -e --filter eight", "")
		user.printsOnly("topic consume counts -e --filter seven", "seven\n")
		user.printsOnly(`topic consume counts -e --filter key=\x00\x00\x00\x00\x65\x53\xf1\x01`, "")
	}
}

func TestErasingKeepsTheBytesAndThePartitionOfEachKey(t *testing.T) {
	s := startNode(t).withRegistry(startOrderRegistry(t).URL)
	s.expect(0, "topic create orders -p 3 --config cleanup.policy=compact")
	s.expect(0, "topic create notes -p 3")
	s.typing(`{"partition":0,"key":"\u0000\u0000\u0000\u0000\u0001\u0004c7","value":"a","headers":{"email":"a@example.com"}}
{"partition":0,"key":"\u0000\u0000\u0000\u0000\u0001\u0004c7","value":"b"}
{"partition":1,"key":"\u0004c7","value":"c","headers":{"__key_schema_id":"\u0000\u0000\u0000\u0000\u0001"}}
{"partition":2,"key":"c7","value":"d"}
{"partition":2,"key":"c8","value":"e"}`).expect(0, "topic produce orders --input json")

	found := s.expect(0, "topic consume orders -e --filter key=c7 --json")
	s.typing(found).printsOnly("topic produce orders --erase-keys", "produced 3 record(s) to orders\n")
	s.prints(`topic consume orders -e --where value==null --format %p:%k{hex}:%h{%k}\n`, "0:0000000001046337:\n1:046337:__key_schema_id\n2:6337:\n")
	s.typing(found).expect(1, "topic produce notes --erase-keys", "notes is not compacted", `the record is of the topic "orders"`)
	s.expect(1, "topic produce orders --erase-keys", "no key was erased")
	s.typing(`{"partition":0,"value":"a"}`).expect(1, "topic produce orders --erase-keys", `a "key" that is not null`)
	s.expect(2, "topic produce orders --erase-keys --repartition", "excludes")
	s.expect(2, "topic produce orders/1 --erase-keys", "name only the topic")
}

func TestKeyDoesNotMatchByItsEncodedBytes(t *testing.T) {
	s := startNode(t)
	s.expect(0, "topic create orders -p 1")
	// Avro stores 25 as the character 2.
	s.typing(`{"key":"2","value":"of 25","headers":{"__key_schema_id":"\u0000\u0000\u0000\u0000\u0004"}}`).expect(0, "topic produce orders --input json")
	known := s.withRegistry(startOrderRegistry(t).URL)
	known.printsOnly("topic consume orders -e --filter key=25", "of 25\n")
	for _, filter := range []string{"--filter key=2", "--filter key~^2$", "--where key==2"} {
		known.printsOnly("topic consume orders -e "+filter, "")
		check.Equal(t, "the matches without a registry", s.expect(1, "topic consume orders -e "+filter, "incomplete"), "")
	}
}

func TestPlainTextForASubjectIsSentWithAWarning(t *testing.T) {
	registry := startOrderRegistry(t)
	s := startNode(t).withRegistry(registry.URL)
	s.expect(0, "topic create orders notes -p 1")
	plain := s.typing("k=a\nk=b\n").run("topic produce orders -K =")
	check.Contains(t, plain.stderr, "the subject orders-key", "the subject orders-value", "pass --encode")
	check.Equal(t, "the number of warnings", strings.Count(plain.stderr, "warning"), 2)
	s.prints("topic consume orders -e", "a\nb\n")
	s.typing(avroKey+"="+paidOrder).printsOnly("topic produce orders -K =", "produced 1 record(s) to orders\n")
	s.typing("a").printsOnly("topic produce notes", "produced 1 record(s) to notes\n")
	registry.Close()
	s.typing("a").expect(0, "topic produce orders", "cannot tell whether orders expects a schema", "produced 1")
}

func TestProtobufNeedsOnlyItsFile(t *testing.T) {
	s := startNode(t)
	file := filepath.Join(t.TempDir(), "order.proto")
	check.WriteFile(t, file, `syntax = "proto3"; package shop; message Order { string id = 1; }`)
	s.expect(0, "topic create orders -p 1")
	s.typing(`k={"id":"a"}`).expect(0, "topic produce orders -K = --proto-file "+file)
	s.prints("topic consume orders -e --format %k=%v{hex}", "k=0a0161")
	s.printsOnly("topic consume orders -e -K = --where value.id==a --proto-file "+file, `k={"id":"a"}`+"\n")
	s.typing(`{"name":"a"}`).expect(1, "topic produce orders --proto-file "+file, "does not fit the message type shop.Order")
	s.typing(`{"id":"b"}`).expect(0, "topic produce orders --key {} --key-message Order --proto-file "+file)
	s.typing(`b`).expect(0, "topic produce orders --key {} --key-message Order --value-schema none --proto-file "+file)
	s.prints("topic consume orders -e -f 1 --format %K=%v{hex};", "0=0a0162;0=62;")
	s.expect(2, "topic consume orders -e --value-message Order", "need --proto-file")
	s.expect(2, "console --proto-file "+file, "TOPIC=TYPE")

	site := startConsole(s.World, "--proto-file", file, "--value-message", "orders=Order")
	site.Shows("/record?name=orders&partition=0&offset=0", http.StatusOK, "Protobuf · shop.Order", `"id": "a"`)
}

func TestConsoleEncodesRecordsAndNamesTheirSchemas(t *testing.T) {
	t.Parallel()
	w, registry := harness.Start(t, "offsets.topic.num.partitions=1").World(), startOrderRegistry(t)
	s, withoutRegistry := startConsole(w, "--allow-changes", "--schema-registry", registry.URL), startConsole(w)
	s.CreateOn("orders", []int32{1})
	const fields = `key="c7"&value={"status":"PAID"}`
	form := s.Shows("/send?name=orders", http.StatusOK, "Encode the key from JSON by the subject orders-key")
	s.Post("/send", form, fields, http.StatusOK, "The value is plain text, although the topic has the subject orders-value")
	s.Post("/send", form, `value={"status":"LOST"}&encode-value=1`, http.StatusUnprocessableEntity, "does not fit schema 2")
	review := s.Post("/send", form, fields+"&encode-key=1&encode-value=1", http.StatusOK, "Avro · Order · schema 2", "hex 000000000202", "!plain text")
	s.Post("/confirm", review, "", http.StatusOK, "Sent the record")
	newShell(w).prints("topic consume orders -e -K =", avroKey+"="+paidOrder+"\n")
	s.Shows("/record?name=orders&partition=0&offset=0", http.StatusOK, "Avro · string · schema 1", "Avro · Order · schema 2", "!--schema-registry")

	for _, page := range []string{"/record?name=orders&partition=0&offset=0", "/records?name=orders", "/search?name=orders"} {
		withoutRegistry.Shows(page, http.StatusOK, "--schema-registry")
	}
	withoutRegistry.Shows("/search?name=orders&q=PAID", http.StatusOK, "The search is incomplete", "--schema-registry")

	newShell(w).typing(numberKey+"="+paidOrder).expect(0, "topic produce orders -K =")
	s.Shows("/records?name=orders&from=1", http.StatusOK, `decoded {"status":"PAID"}`, "!not decoded", "!Not decoded")
	s.Shows("/record?name=orders&partition=0&offset=1", http.StatusOK, "!Not decoded", "!schema 101")

	registry.Close()
	s.Post("/send", form, fields, http.StatusOK, "cannot tell whether the topic expects a schema")
	s.Post("/send", form, fields+"&encode-value=1", http.StatusUnprocessableEntity, "cannot be encoded")
}
