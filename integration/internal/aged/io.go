package aged

import (
	"fmt"
	"os"
)

// IO is the bytes of a process's read and write calls, whether or not they have reached a disk.
type IO struct{ Read, Written int64 }

// IOOf returns a running process's counts since its start.
func IOOf(pid int) (IO, error) {
	data, err := os.ReadFile(fmt.Sprintf("/proc/%d/io", pid))
	if err != nil {
		return IO{}, err
	}
	var counts IO
	_, err = fmt.Sscanf(string(data), "rchar: %d\nwchar: %d", &counts.Read, &counts.Written)
	return counts, err
}
