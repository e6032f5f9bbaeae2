// Package single prepares a node that is a whole cluster: its only broker and its only
// controller. "klamm server --dev" and klamm.Start both use it.
//
// Configure binds the ports and builds the configuration, and Setup.Format prepares the
// directory. The caller then passes both to cmd/node.
package single
