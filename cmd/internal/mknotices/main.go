// Command mknotices prints the third-party notices of binaries, for scripts/dist:
//
//	mknotices BINARY...
package main

import (
	"fmt"
	"os"

	"github.com/klamm/klamm/cmd/internal/notices"
)

func main() {
	if len(os.Args) < 2 {
		fmt.Fprintln(os.Stderr, "usage: mknotices BINARY...")
		os.Exit(2)
	}
	text, err := notices.Text(os.Args[1:]...)
	if err == nil {
		_, err = os.Stdout.WriteString(text)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "mknotices:", err)
		os.Exit(1)
	}
}
