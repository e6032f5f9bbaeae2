package broker

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/klamm/klamm/internal/wire/logreport"
)

// LogReporter describes the broker's logs to the controller, which compares them when a
// partition has no replica that is known to be complete. *replica.Manager is one.
type LogReporter interface {
	// LogReport returns the report for the next heartbeat.
	LogReport() logreport.Report
	// LogReportDue reports whether a change needs a heartbeat now.
	LogReportDue() bool
	// LogReportAnswered takes the response. compares is false if the controller ignores reports.
	LogReportAnswered(ack logreport.Ack, compares bool)
}

// ReportLogs adds r's reports to all further heartbeats. Config.Load calls it.
func (b *Broker) ReportLogs(r LogReporter) { b.heartbeater.Load().logs.Store(&r) }

// addLogReport adds a report to req. It returns the function that takes the response, and
// whether the controller has something to decide.
func (h *heartbeater) addLogReport(req *kmsg.BrokerHeartbeatRequest) (onResponse func(*kmsg.BrokerHeartbeatResponse), pending bool) {
	logs := h.logs.Load()
	if logs == nil {
		return func(*kmsg.BrokerHeartbeatResponse) {}, false
	}
	report := (*logs).LogReport()
	report.Tag(&req.UnknownTags)
	return func(resp *kmsg.BrokerHeartbeatResponse) {
		(*logs).LogReportAnswered(logreport.AckOf(&resp.UnknownTags))
	}, len(report.Logs) > 0
}

func (h *heartbeater) logReportDue() bool {
	logs := h.logs.Load()
	return logs != nil && (*logs).LogReportDue()
}
