// Package coverage reports which of the product's code the simulation executes. For each component, the report has
// the share of its statements and of its error branches. An error branch is the body of an if statement whose
// condition requires err != nil.
//
//	go test ./integration/coverage -v -run Simulation -measure                  # runs the simulation, and prints the table
//	go test ./integration/coverage -v -run Simulation -measure -missed storage  # also lists the branches that never ran
//	go test ./integration/coverage -v -run Simulation -profile FILE             # reads a profile of an earlier run
//
// The figures show where load or faults are missing. They are no goal by themselves, because a line that runs
// without a check of its effect finds no bug. The test therefore fails only if the simulation does.
package coverage
