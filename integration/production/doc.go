// Package production tests what differs in the harness's production profile: brokers that are
// not super users, and secured controller listeners. `make production` runs other packages in
// that profile too.
package production
