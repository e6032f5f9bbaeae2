package history

import "fmt"

// TxnReport is what CheckTransactions found.
type TxnReport struct {
	Committed, Aborted, Unknown int // transactions; aborted ones never reached a Commit
	Logged, Copies              int // records of the last reading, and the copies among them
	Findings                    []Finding
}

func (r *TxnReport) String() string {
	return fmt.Sprintf("%d transactions committed, %d aborted, %d unknown, %d records in the log, %d of them copies",
		r.Committed, r.Aborted, r.Unknown, r.Logged, r.Copies) + summary(r.Findings)
}

// transaction is what a producer did in one transaction.
type transaction struct {
	sends     []Event
	commit    bool // it was attempted
	committed bool
}

// txnCheck is the state of CheckTransactions.
type txnCheck struct {
	*TxnReport
	txns   map[string]*transaction // by name
	sends  map[string]Event        // by value
	final  []Event                 // the first occurrence of each value
	logged map[string]Event        // the same, by value
}

// CheckTransactions finds the anomalies in a history of transactional producers and
// read_committed consumers.
//
// A transaction is its Send events. It must be invisible before its Commit event, and so
// always if it has none. It must be visible in full after Committed, and otherwise in
// full or not at all. Every consumer reads all partitions from their start. If any Send
// has a Source, each record in the log that is not a copy must have exactly one copy.
func CheckTransactions(events []Event) *TxnReport {
	c := &txnCheck{TxnReport: &TxnReport{}, txns: map[string]*transaction{}, sends: map[string]Event{}, logged: map[string]Event{}}
	copying := false
	for _, e := range events {
		switch e.Kind {
		case Send:
			c.sends[e.Value] = e
			c.txn(e.Txn).sends = append(c.txn(e.Txn).sends, e)
			copying = copying || e.Source != ""
		case Commit:
			c.txn(e.Txn).commit = true
		case Committed:
			c.txn(e.Txn).committed = true
		case Read:
			c.mayBeVisible(e, e.Client)
		case Final:
			c.mayBeVisible(e, "the last reading")
			c.log(e)
		}
	}
	for name, txn := range c.txns {
		c.atomic(name, txn)
	}
	c.consumers(events)
	if copying {
		c.copies()
	}
	sortFindings(c.Findings)
	return c.TxnReport
}

func (c *txnCheck) txn(name string) *transaction {
	if c.txns[name] == nil {
		c.txns[name] = &transaction{}
	}
	return c.txns[name]
}

func (c *txnCheck) found(a Anomaly, at Event, format string, args ...any) {
	c.Findings = append(c.Findings, Finding{a, at.Partition, at.Offset, at.Topic + ": " + fmt.Sprintf(format, args...)})
}

// mayBeVisible checks a record against the events before it was read.
func (c *txnCheck) mayBeVisible(read Event, reader string) {
	switch send, ok := c.sends[read.Value]; {
	case !ok || send.Topic != read.Topic || send.Partition != read.Partition:
		c.found(Invented, read, "%s has %q, which nobody sent there", reader, read.Value)
	case !c.txns[send.Txn].commit:
		c.found(Aborted, read, "%s has %s, and the commit of %s has not begun", reader, read.Value, send.Txn)
	}
}

func (c *txnCheck) log(e Event) {
	c.Logged++
	if first, ok := c.logged[e.Value]; ok {
		c.found(Duplicate, e, "%s is also at offset %d", e.Value, first.Offset)
		return
	}
	c.logged[e.Value] = e
	c.final = append(c.final, e)
}

// atomic checks that the log has a transaction in full and in order, or not at all.
func (c *txnCheck) atomic(name string, txn *transaction) {
	switch {
	case txn.committed:
		c.Committed++
	case txn.commit:
		c.Unknown++
	default:
		c.Aborted++
	}
	var missing []Event
	last := map[topicPartition]Event{}
	for _, send := range txn.sends {
		e, ok := c.logged[send.Value]
		if !ok {
			missing = append(missing, send)
			continue
		}
		if before, ok := last[partitionOf(e)]; ok && before.Offset > e.Offset {
			c.found(SendOrder, e, "%s was sent after %s, which is at %d", e.Value, before.Value, before.Offset)
		}
		last[partitionOf(e)] = e
	}
	if n := len(missing); n > 0 && n < len(txn.sends) {
		c.found(Torn, missing[0], "%s lacks %d of its %d records, such as %s", name, n, len(txn.sends), missing[0].Value)
	}
	if txn.committed {
		for _, send := range missing {
			c.found(Lost, send, "%s is missing, and the commit of %s was acknowledged", send.Value, name)
		}
	}
}

type topicPartition struct {
	topic     string
	partition int32
}

func partitionOf(e Event) topicPartition { return topicPartition{e.Topic, e.Partition} }

// consumers checks that each consumer has read the log, in order, and nothing else.
func (c *txnCheck) consumers(events []Event) {
	type progress struct {
		values map[string]bool
		next   map[topicPartition]int64
	}
	readers := map[string]progress{}
	for _, e := range events {
		if e.Kind != Read {
			continue
		}
		r, ok := readers[e.Client]
		if !ok {
			r = progress{map[string]bool{}, map[topicPartition]int64{}}
			readers[e.Client] = r
		}
		if next := r.next[partitionOf(e)]; e.Offset < next {
			c.found(ReadOrder, e, "%s read it after %d", e.Client, next-1)
		}
		if logged, ok := c.logged[e.Value]; !ok {
			c.found(Lost, e, "%s is missing, and %s has read it", e.Value, e.Client)
		} else if logged.Offset != e.Offset && !r.values[e.Value] {
			c.found(Inconsistent, e, "%s has %s, which is at %d in the log", e.Client, e.Value, logged.Offset)
		}
		r.values[e.Value], r.next[partitionOf(e)] = true, e.Offset+1
	}
	for name, r := range readers {
		for _, e := range c.final {
			if !r.values[e.Value] {
				c.found(Unseen, e, "%s has not read %s", name, e.Value)
			}
		}
	}
}

// copies checks that consume-transform-produce has processed each record exactly once.
func (c *txnCheck) copies() {
	copied := map[string]Event{} // by source
	for _, e := range c.final {
		source := c.sends[e.Value].Source
		if source == "" {
			continue
		}
		c.Copies++
		if first, ok := copied[source]; ok {
			c.found(Duplicate, e, "%s copies %s, as %s does", e.Value, source, first.Value)
		}
		if _, ok := c.logged[source]; !ok {
			c.found(Aborted, e, "%s copies %s, which is not committed", e.Value, source)
		}
		copied[source] = e
	}
	for _, e := range c.final {
		if _, ok := copied[e.Value]; !ok && c.sends[e.Value].Source == "" {
			c.found(Lost, e, "%s has no copy", e.Value)
		}
	}
}
