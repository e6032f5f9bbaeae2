package record

// Caused is the part of a record that says why it was written, such as "broker 3: session expired".
// It is not part of the state, so images do not store it. Records from Kafka's controllers have no
// cause.
type Caused struct {
	Cause string // "" if unknown
}

func (c *Caused) cause() *string { return &c.Cause }

// end closes the record.
func (c *Caused) end(v visitor) {
	v.cause(&c.Cause)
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
