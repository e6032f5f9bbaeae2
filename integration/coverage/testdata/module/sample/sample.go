// Package sample has three error branches, of which its test executes the last.
package sample

// Run stops at the first step that fails.
func Run(first, second, third func() error) error {
	if err := first(); err != nil {
		return err
	} else if err := second(); err != nil {
		return err
	}
	if err := third(); err != nil {
		if err.Error() == "" {
			return nil
		}
		return err
	}
	return nil
}
