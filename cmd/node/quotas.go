package node

import (
	"time"

	"github.com/klamm/klamm/config"
	"github.com/klamm/klamm/internal/request/clientquota"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/telemetry"
)

// startQuotas makes the node enforce the client quotas of its metadata.
func (n *node) startQuotas(s *stage, meta *metadata) {
	static := config.Layers{Static: config.FromMap(n.cfg.Static)}
	window := func(prefix string) clientquota.Window {
		return clientquota.Window{
			Num:  int(static.BrokerInt(prefix + "quota.window.num")),
			Size: time.Duration(static.BrokerInt(prefix+"quota.window.size.seconds")) * time.Second,
		}
	}
	n.quotas = clientquota.New(clientquota.Config{Clients: window(""), Mutations: window("controller.")}, n.asked)
	meta.replayer.Subscribe(n.quotas)
	n.connections[protocol.BrokerListener].SetAddressQuota(n.quotas.AdmitConnection)
	n.gauges.quotas.Store(n.quotas)
	s.run("client quotas", n.quotas.Run)
}

const throttleTimeHelp = "Average throttle time in milliseconds."

var (
	throttledTotal = &telemetry.Family{Name: "klamm_quota_throttled_total", Help: "Requests, topics or connections that a quota has throttled.", Counter: true}

	quotaMetrics = []struct {
		kind           clientquota.Kind
		rate, throttle *telemetry.Family
	}{
		{clientquota.Produce, gaugeOf("kafka_server_produce_byte_rate", "Bytes per second that count towards producer_byte_rate."), gaugeOf("kafka_server_produce_throttle_time", throttleTimeHelp)},
		{clientquota.Fetch, gaugeOf("kafka_server_fetch_byte_rate", "Bytes per second that count towards consumer_byte_rate."), gaugeOf("kafka_server_fetch_throttle_time", throttleTimeHelp)},
		{clientquota.Request, gaugeOf("kafka_server_request_request_time", "Percent of one core that counts towards request_percentage."), gaugeOf("kafka_server_request_throttle_time", throttleTimeHelp)},
		{clientquota.Mutation, gaugeOf("kafka_server_controllermutation_mutation_rate", "Partitions per second that count towards controller_mutation_rate."), gaugeOf("kafka_server_controllermutation_throttle_time", throttleTimeHelp)},
	}
)

func (g *gauges) registerQuotas(m *telemetry.Metrics) {
	families := []*telemetry.Family{throttledTotal}
	for _, metrics := range quotaMetrics {
		families = append(families, metrics.rate, metrics.throttle)
	}
	m.Collect(func(emit telemetry.Emit) {
		q := g.quotas.Load()
		if q == nil {
			return
		}
		for _, metrics := range quotaMetrics {
			for _, u := range q.Usage(metrics.kind) {
				emit(metrics.rate, u.Rate, "user", u.User, "client_id", u.ClientID)
				emit(metrics.throttle, u.ThrottleMs, "user", u.User, "client_id", u.ClientID)
			}
			emit(throttledTotal, float64(q.Throttled(metrics.kind)), "quota", metrics.kind.String())
		}
		emit(throttledTotal, float64(q.Throttled(clientquota.Connection)), "quota", clientquota.Connection.String())
	}, families...)
}
