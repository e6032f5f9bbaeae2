package config

// quotaKeys are the broker keys of client quotas.
var quotaKeys = []Key{
	{Name: "controller.quota.window.num", Type: Int, Default: "11", Valid: atLeast(1), Support: noQuotas, Doc: "Number of windows over which controller mutation quotas are averaged."},
	{Name: "controller.quota.window.size.seconds", Type: Int, Default: "1", Valid: atLeast(1), Support: noQuotas, Doc: "Length of one window of controller mutation quotas."},
	{Name: "quota.window.num", Type: Int, Default: "11", Valid: atLeast(1), Support: noQuotas, Doc: "Number of windows over which client quotas are averaged."},
	{Name: "quota.window.size.seconds", Type: Int, Default: "1", Valid: atLeast(1), Support: noQuotas, Doc: "Length of one window of client quotas."},
}
