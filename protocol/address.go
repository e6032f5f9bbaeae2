package protocol

import (
	"fmt"
	"net"
	"strconv"
)

// SplitAddress splits HOST:PORT.
func SplitAddress(address string) (host string, port uint16, err error) {
	host, digits, err := net.SplitHostPort(address)
	if err != nil {
		return "", 0, err
	}
	number, err := strconv.ParseUint(digits, 10, 16)
	if err != nil {
		return "", 0, fmt.Errorf("address %s: port: %w", address, err)
	}
	return host, uint16(number), nil
}

// JoinAddress returns HOST:PORT, with an IPv6 address in brackets.
func JoinAddress[Port int | int32 | uint16](host string, port Port) string {
	return net.JoinHostPort(host, strconv.Itoa(int(port)))
}
