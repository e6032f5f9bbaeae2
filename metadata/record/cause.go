package record

// causeTag is the tagged field in which klamm's controllers store why they wrote a record. Kafka
// numbers a record's tags consecutively from 0, so they do not collide with it, and its readers
// skip unknown tags (KIP-482).
const causeTag = 10_000

// klamm's other tagged fields are lower, because the cause is written last and tags must ascend.
const (
	formerISRTag    = causeTag - 2
	uncleanEpochTag = causeTag - 1
)

// Caused is the part of a record that says why it was written, such as "broker 3: session expired".
// It is not part of the state, so images do not store it. Records from Kafka's controllers have no
// cause.
type Caused struct {
	Cause string // "" if unknown
}

func (c *Caused) cause() *string { return &c.Cause }

// end closes the record.
func (c *Caused) end(v visitor) {
	v.because(&c.Cause)
	v.end()
}

// CauseOf returns why a record was written, or "" if it does not say.
func CauseOf(rec Record) string {
	if c, ok := rec.(interface{ cause() *string }); ok {
		return *c.cause()
	}
	return ""
}

// SetCause sets the cause of a record, if its type has one.
func SetCause(rec Record, cause string) {
	if c, ok := rec.(interface{ cause() *string }); ok {
		*c.cause() = cause
	}
}
