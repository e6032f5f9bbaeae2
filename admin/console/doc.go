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
// the probes that find this out, and the viewer's goroutines send them (rights_check.go). Denied links are removed
// from each page after it has been rendered (links.go).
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
//
// # Caches and queues
//
// docs/reference/console.md has the limits that a user can notice. These bound the rest:
//
//   - Memory that a user keeps: 32 bytes for each sampled partition and about 100 for each topic, 0.6 MiB of
//     charts, their confirmations, and connections to each broker.
//   - Charts: the 1,100 that were shown last, or 100 for each user. Each has 360 samples, one every
//     --sample-interval (10 s), or a sixth as often for a user who has loaded no page for 5 minutes. The console
//     takes 4 samples at a time.
//   - Changes in the timeline: the newest that fit into about 64 MiB. With --login, the last two users have 16 MiB
//     each, and any other reads the log again. Older states are read from the cluster on demand.
//   - Pages being built at once: 8, of which 2 read records; for one user, 3 and 1. Further requests wait. If a
//     user's last page of records took over 2 s, their next one also waits for those of other slow users.
package console
