package sample

import (
	"errors"
	"testing"
)

func TestRun(t *testing.T) {
	succeed := func() error { return nil }
	if Run(succeed, succeed, func() error { return errors.New("failed") }) == nil {
		t.Error("the error is lost")
	}
}
