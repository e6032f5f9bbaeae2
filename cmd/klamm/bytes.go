package main

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
)

// byteSize formats a size with a binary unit.
func byteSize(n int64) string {
	if n < 1024 {
		return fmt.Sprint(n, " B")
	}
	size, unit := float64(n)/1024, 0
	for ; size >= 1024; size /= 1024 {
		unit++
	}
	return fmt.Sprintf("%.1f %ciB", size, "KMGTPE"[unit])
}

// byteRate is a flag in bytes per second, such as 50MB or 1.5GiB/s.
type byteRate int64

var byteUnits = map[string]float64{
	"": 1, "B": 1, "kB": 1e3, "KB": 1e3, "MB": 1e6, "GB": 1e9, "K": 1e3, "k": 1e3, "M": 1e6, "G": 1e9, "KiB": 1 << 10, "MiB": 1 << 20, "GiB": 1 << 30,
}

func (r *byteRate) Set(text string) error {
	text = strings.TrimSuffix(text, "/s")
	unit := strings.TrimLeft(text, "0123456789.")
	number, err := strconv.ParseFloat(strings.TrimSuffix(text, unit), 64)
	factor, ok := byteUnits[strings.TrimSpace(unit)]
	if number *= factor; err != nil || !ok || number >= math.MaxInt64 || number > 0 && number < 1 {
		return errors.New("expected bytes per second, such as 500000, 50MB or 1GiB")
	}
	*r = byteRate(number)
	return nil
}

func (r *byteRate) String() string { return fmt.Sprint(float64(*r)/1e6, "MB") }

func (*byteRate) Type() string { return "rate" }
