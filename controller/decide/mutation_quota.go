package decide

// Admit charges the partitions that one topic gains or loses to the client's quota
// (KIP-599). It is called for valid changes only, and an error refuses that topic.
// A nil Admit admits everything.
type Admit func(partitions int) error

func (a Admit) charge(partitions int) error {
	if a == nil {
		return nil
	}
	return a(partitions)
}
