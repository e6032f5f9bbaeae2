// Package configline has the line numbers of properties that come from no file. Messages name a
// property's origin by them.
package configline

// The origins of a property. Line 0 is the flag --override.
const (
	Variable = -1 // a KAFKA_ variable
	Bitnami  = -2 // a KAFKA_CFG_ variable
	Derived  = -3 // listeners, derived from KAFKA_ADVERTISED_LISTENERS
	Image    = -4 // a default of the container image
	Program  = -5 // the program that runs the node, which the configuration's name stands for
)
