package telemetry

import (
	"log"
	"runtime"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
)

// Metrics are a node's metrics. More can be added while they are served.
type Metrics struct {
	registry *prometheus.Registry
	ready    func() error
	errorLog *log.Logger   // nil: the standard logger
	profiles chan struct{} // a semaphore; nil if profiles are disabled

	mu         sync.Mutex // a leaf; both slices only grow
	collectors []*collector
	names      []string
}

// New returns metrics of the process and of the build.
func New(version string) *Metrics {
	m := &Metrics{registry: prometheus.NewRegistry(), ready: func() error { return nil }}
	m.registry.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	build := prometheus.NewGauge(prometheus.GaugeOpts{
		Name: "klamm_build_info", Help: "Always 1; the labels give the versions of klamm and Go.",
		ConstLabels: prometheus.Labels{"version": version, "go": runtime.Version()},
	})
	build.Set(1)
	m.registry.MustRegister(build)
	m.addName(blockedCollectors.Name)
	return m
}

// Gauge adds a number that read is asked for, from any goroutine, whenever
// somebody looks. A name can be added once.
func (m *Metrics) Gauge(name, help string, read func() float64) {
	m.addName(name)
	m.registry.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, read))
}

// Counter adds a number that only grows while the process lives. Its labels are
// alternating names and values, which tell it from others of its name.
func (m *Metrics) Counter(name, help string, read func() float64, labels ...string) {
	m.addName(name)
	of := make(prometheus.Labels, len(labels)/2)
	for i := 0; i+1 < len(labels); i += 2 {
		of[labels[i]] = labels[i+1]
	}
	m.registry.MustRegister(prometheus.NewCounterFunc(prometheus.CounterOpts{Name: name, Help: help, ConstLabels: of}, read))
}

// Labelled adds a number with one label, whose value may change with it; ok false
// leaves it out.
func (m *Metrics) Labelled(name, help, label string, read func() (of string, value float64, ok bool)) {
	m.addName(name)
	m.registry.MustRegister(labelled{desc: prometheus.NewDesc(name, help, []string{label}, nil), read: read})
}

type labelled struct {
	desc *prometheus.Desc
	read func() (string, float64, bool)
}

// Describe implements prometheus.Collector.
func (l labelled) Describe(out chan<- *prometheus.Desc) { out <- l.desc }

// Collect implements prometheus.Collector.
func (l labelled) Collect(out chan<- prometheus.Metric) {
	if of, value, ok := l.read(); ok {
		out <- prometheus.MustNewConstMetric(l.desc, prometheus.GaugeValue, value, of)
	}
}

// Family is a name under which there may be any number of series.
type Family struct {
	Name, Help string
	Counter    bool // it only grows while the process lives; a gauge otherwise
}

// Emit takes one number of a family. Labels are alternating names and values; the
// series of a family need not have the same ones.
type Emit func(f *Family, value float64, labels ...string)

// Collect adds families whose numbers are read together, whenever somebody looks, and
// whose series come and go. Reads run concurrently, and one that blocks is left out of the scrape.
func (m *Metrics) Collect(read func(Emit), families ...*Family) {
	for _, f := range families {
		m.addName(f.Name)
	}
	m.addCollector(func(e *exposition) { read(e.emit) })
}

// EmitHistogram takes one histogram of durations. counts has an entry per bound and a last
// one for longer durations, and is not cumulative. seconds is the sum of the durations.
type EmitHistogram func(counts []uint64, seconds float64, labels ...string)

// Histograms adds a family of histograms with the given upper bounds, which read emits
// during each scrape.
func (m *Metrics) Histograms(name, help string, bounds []time.Duration, read func(EmitHistogram)) {
	m.addName(name)
	f := &Family{Name: name, Help: help}
	m.addCollector(func(e *exposition) {
		read(func(counts []uint64, seconds float64, labels ...string) {
			e.emitHistogram(f, bounds, counts, seconds, labels)
		})
	})
}

// Names returns the names of all metrics that were added.
func (m *Metrics) Names() []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Clone(m.names)
}

func (m *Metrics) addName(name string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.names = append(m.names, name)
}

func (m *Metrics) addCollector(collect func(*exposition)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.collectors = append(m.collectors, &collector{read: collect})
}
