package storage

// FormatError is a file whose content is not what its name promises.
type FormatError struct {
	Path string
	Err  error
}

// Error names the file and what is wrong with it.
func (e *FormatError) Error() string { return e.Path + ": " + e.Err.Error() }

// Unwrap returns what is wrong.
func (e *FormatError) Unwrap() error { return e.Err }
