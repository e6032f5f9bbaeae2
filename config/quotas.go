package config

import (
	"time"
)

// quotaKeys are the broker keys of client quotas.
var quotaKeys = []Key{
	{Name: "controller.quota.window.num", Type: Int, Default: "11", Valid: atLeast(1), Support: honoured, Doc: "Number of windows for which a client can save its controller mutation quota."},
	{Name: "controller.quota.window.size.seconds", Type: Int, Default: "1", Valid: atLeast(1), Support: honoured, Doc: "Length of one window of controller mutation quotas."},
	{Name: "quota.window.num", Type: Int, Default: "11", Valid: atLeast(1), Support: honoured, Doc: "Number of windows for which a client can save its request and connection quotas, and over which quota metrics are averaged."},
	{Name: "quota.window.size.seconds", Type: Int, Default: "1", Valid: atLeast(1), Support: honoured, Doc: "Length of one window of client quotas. A client can save its byte rate quotas for this long."},
}

// Quotas are the periods over which client quotas are measured.
type Quotas struct {
	// Clients is quota.window.*, and Mutations is controller.quota.window.*.
	Clients, Mutations QuotaWindow
}

// QuotaWindow is Num windows of one Size. Default: 11 of 1 s.
type QuotaWindow struct {
	Num  int
	Size time.Duration
}

func (r *reader) quotas() Quotas {
	window := func(prefix string) QuotaWindow {
		return QuotaWindow{Num: int(r.long(prefix + "num")), Size: r.duration(prefix+"size.seconds", time.Second)}
	}
	return Quotas{Clients: window("quota.window."), Mutations: window("controller.quota.window.")}
}
