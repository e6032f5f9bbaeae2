// Package console is a web console for a klamm or Kafka cluster.
//
//	c := console.New(console.Config{Cluster: client, Name: "localhost:9092"})
//	err := c.Serve(ctx, listener)
//
// A viewer builds the pages of one principal with a client of package admin, and holds all that it has read
// (viewer.go). Without Config.Login there is a single viewer, and whoever can connect sees what its principal may
// see. With Config.Login, each user gets a viewer with their own credentials (accounts.go, login.go). No viewer
// joins a consumer group.
//
// Pages leave out the links, cards and figures that the cluster would deny to the viewer (rights.go). A page requests
// the probes that find this out, and the viewer's goroutines send them (rights_check.go).
//
// The console is read-only unless Config.AllowChanges is set. To make a change, the user then submits two forms.
// The first creates a proposal, which stays in memory, and the second confirms that proposal by its ID
// (changes.go).
//
// Pages are rendered on the server, and charts are SVG. There is no script, and the content
// security policy allows none. The helpers in html.go escape all text, and internal/base/termsafe
// makes control characters visible. Requests must carry a known Host, against DNS rebinding.
//
// Pages are built with gomponents. html/template calls methods by name, which stops the linker
// from dropping unused methods. That would add megabytes to the memory of every node.
//
// The advice on the pages links to the manual, which package docs embeds and markdown.go renders.
//
// Besides proposals, a viewer keeps three things in memory, all bounded (limits.go): the last samples of the groups
// (lag.go) and the partitions (rates.go), the trends that come from them (trends.go), and the recent metadata log
// (followers.go), which a page brings up to date when it needs it. A search for records keeps its position in the
// URL (search.go).
//
// Start reading at console.go, then routes.go, html.go and topics.go.
package console
