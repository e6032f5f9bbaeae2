package changes

import (
	"fmt"
	"strings"

	"github.com/klamm/klamm/metadata"
	"github.com/klamm/klamm/metadata/inspect"
)

// explainedLines is the number of an object's latest changes in its explanation.
const explainedLines = 8

// Explanation is the state of an object and its latest changes. Package inspect explains topics and partitions.
type Explanation struct {
	Object      string   `json:"object"`
	Offset      int64    `json:"offset"`
	TimestampMs int64    `json:"timestamp"`
	Lines       []string `json:"explanation"`
}

// Explain explains the first of the objects that the log knows, up to a state.
func Explain(log inspect.Source, img *metadata.Image, meanings []inspect.Object) (*Explanation, error) {
	reader := Reader{Range: Range{To: inspect.At{Offset: new(img.Offset())}}, Meanings: meanings, ForLines: true, WantsPartitionsOf: func(string) bool { return false }}
	page, err := reader.Read(log)
	if err != nil {
		return nil, err
	}
	if page.Object == nil && meanings[0].MayBeEmpty(img) {
		page.Object = &meanings[0]
	}
	if page.Object == nil {
		return nil, fmt.Errorf("there is no %s at offset %d", meanings[0], img.Offset())
	}
	e := &Explanation{Object: page.Object.String(), Offset: img.Offset(), TimestampMs: img.TimestampMs()}
	summary, details := stateOf(img, *page.Object)
	e.Lines = append(e.Lines, fmt.Sprintf("%s%s, at offset %d (%s)", e.Object, summary, e.Offset, Time(e.TimestampMs)))
	for line := range strings.Lines(details) {
		e.Lines = append(e.Lines, "  "+strings.TrimSuffix(line, "\n"))
	}
	lines := Fold(page.Changes)
	if len(lines) == 0 {
		e.Lines = append(e.Lines, strings.TrimSuffix("no changes found; "+page.Gap, "; "))
		return e, nil
	}
	e.Lines = append(e.Lines, "latest changes:")
	for _, text := range Rows(lines[max(0, len(lines)-explainedLines):]) {
		e.Lines = append(e.Lines, "  "+text)
	}
	return e, nil
}

// stateOf returns a predicate and the configs for a broker, and the values of any other object.
func stateOf(img *metadata.Image, object inspect.Object) (summary, details string) {
	path := object.String()
	if object.Kind() == inspect.KindBroker {
		summary, path = brokerPredicate(img, object), "configs/brokers/"+object.Name()
	}
	var values strings.Builder
	_ = inspect.Show(&values, img, path, inspect.Options{NoDigest: true, Units: true}) // it fails only if there are no values
	return summary, values.String()
}

func brokerPredicate(img *metadata.Image, broker inspect.Object) string {
	switch b, registered := img.Broker(broker.BrokerID()); {
	case !registered:
		return " is not registered"
	case b.Fenced:
		return " is fenced, and leads no partition"
	case b.InControlledShutdown:
		return " is shutting down"
	}
	return " is running"
}
