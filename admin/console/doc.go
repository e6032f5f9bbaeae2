// Package console is a web console for a klamm or Kafka cluster.
//
//	c := console.New(console.Config{Cluster: client, Name: "localhost:9092"})
//	err := c.Serve(ctx, listener)
//
// It calls package admin with one client's credentials, and has no login of its own: whoever
// can connect sees what that principal may see. It never joins a group.
//
// It is read-only unless Config.AllowChanges is set. A change then takes two forms: the first makes
// a proposal, which stays in memory, and the second confirms that proposal by its ID (changes.go).
//
// Pages are rendered on the server, and charts are SVG. There is no script, and the content
// security policy allows none. The helpers in html.go escape all text, and internal/base/termsafe
// makes control characters visible. Requests must carry a known Host, against DNS rebinding.
//
// Pages are built with gomponents. html/template calls methods by name, which stops the linker
// from dropping unused ones, and would add megabytes to the memory of every node.
//
// Advice links to the manual, which package docs embeds and markdown.go renders.
//
// Besides proposals, the console keeps three things in memory, all bounded: samples of each group's
// lag (lag.go) and of each partition's end and size (rates.go), which Serve collects, and the recent
// metadata log (timeline.go), which a page brings up to date when it needs it. A search for records
// keeps its position in the URL (search.go).
//
// Start reading at console.go, then html.go and topics.go.
package console
