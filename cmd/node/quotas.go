package node

import (
	"github.com/klamm/klamm/internal/node/host"
	"github.com/klamm/klamm/internal/request/clientquota"
	"github.com/klamm/klamm/protocol"
	"github.com/klamm/klamm/telemetry"
)

// startQuotas makes the node enforce the client quotas of its metadata.
func (n *node) startQuotas(s *host.Stage) {
	n.Quotas = clientquota.New(clientquota.Config{
		Clients:   clientquota.Window(n.Config.Quotas.Clients),
		Mutations: clientquota.Window(n.Config.Quotas.Mutations),
		Tasks:     &n.Tasks,
	}, n.RequestLog)
	n.Metadata.Replayer.Subscribe(n.Quotas)
	n.connections[protocol.BrokerListener].SetAddressQuota(n.Quotas.AdmitConnection)
	s.Run("client quotas", n.Quotas.Run)
}

const throttleTimeHelp = "Average throttle time in milliseconds."

var (
	throttledTotal = host.Counter("klamm_quota_throttled_total", "Requests, topics or connections that a quota has throttled.")

	quotaMetrics = []struct {
		kind           clientquota.Kind
		rate, throttle *telemetry.Family
	}{
		{clientquota.Produce, host.Gauge("kafka_server_produce_byte_rate", "Bytes per second that count towards producer_byte_rate."), host.Gauge("kafka_server_produce_throttle_time", throttleTimeHelp)},
		{clientquota.Fetch, host.Gauge("kafka_server_fetch_byte_rate", "Bytes per second that count towards consumer_byte_rate."), host.Gauge("kafka_server_fetch_throttle_time", throttleTimeHelp)},
		{clientquota.Request, host.Gauge("kafka_server_request_request_time", "Percent of one core that counts towards request_percentage."), host.Gauge("kafka_server_request_throttle_time", throttleTimeHelp)},
		{clientquota.Mutation, host.Gauge("kafka_server_controllermutation_mutation_rate", "Partitions per second that count towards controller_mutation_rate."), host.Gauge("kafka_server_controllermutation_throttle_time", throttleTimeHelp)},
	}
)

func registerQuotas(m *telemetry.Metrics, q *clientquota.Quotas) {
	families := []*telemetry.Family{throttledTotal}
	for _, metrics := range quotaMetrics {
		families = append(families, metrics.rate, metrics.throttle)
	}
	m.Collect(func(emit telemetry.Emit) {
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
