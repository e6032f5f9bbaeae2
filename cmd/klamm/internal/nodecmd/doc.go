// Package nodecmd has the commands that run a node or work beside one: klamm server, console, probe,
// storage, cluster bundle and config check. It also has the hidden commands of the
// container image and the Helm chart. Package cmd/node is the node itself.
//
// Start reading at server.go.
package nodecmd
