package main

import (
	"fmt"
	"strings"
	"time"
)

var (
	recordRate = measure{metric: "records/s", label: "records/s", higher: true}
	recordCost = measure{metric: cpuPerRecord, label: "CPU per record, µs"}
	// pacedMeasures are those of a load with a fixed rate.
	pacedMeasures = []measure{recordCost, endToEndMedian, endToEnd}
)

func clientGroup(name string, d *driver) caseGroup {
	return caseGroup{name: strings.ToLower(name), driver: d, topics: clientTopics{}}
}

func (g *caseGroup) addClients(name string, on *setup, producers, rate int, measures ...measure) {
	g.cases = append(g.cases, suiteCase{
		name: g.driver.name + ", " + name, setup: on, run: clientLoad{driver: g.driver, topics: g.topics, producers: producers, rate: rate}.run, offered: rate,
		duration: 10 * time.Second, warmup: 6 * time.Second, cost: cpuPerRecord, measures: measures,
	})
}

// clientRates begins with the load that makes the most requests, which warms Kafka up best.
func clientRates(on *setup, d *driver) caseGroup {
	g := clientGroup(d.name, d)
	g.addClients("2,000 records/s", on, 1, 2000, pacedMeasures...)
	g.addClients(fmt.Sprint(modestRate, " records/s"), on, 1, modestRate, pacedMeasures...)
	g.addClients("saturation", on, 1, 0, recordRate, recordCost)
	return g
}

func manyProducers(on *setup, d *driver) caseGroup {
	g := clientGroup("producers", d)
	g.addClients("500 producers of 10 records/s", on, 500, 5000, append([]measure{recordRate}, pacedMeasures...)...)
	return g
}

func flushing(on *setup, d *driver) caseGroup {
	g := clientGroup("flush", d)
	g.addClients(fmt.Sprint(modestRate, " records/s, synced"), on, 1, modestRate, pacedMeasures...)
	g.cases[0].close = g.topics.close
	const batches = "RF 3, 16 KiB batches, synced"
	g.cases = append(g.cases, producing(batches, on, 16<<10, false, throughput, byteCost), paced(batches+",", on, 16<<10, 3))
	for i := range g.cases {
		g.cases[i].topicConfigs = map[string]string{"flush.messages": "1"}
	}
	return g
}

func clientOutages(on *setup, d *driver) caseGroup {
	g := clientGroup(d.name+"-outages", d)
	failing := func(name string, how fault) suiteCase {
		return suiteCase{
			name: d.name + ", node " + name, setup: on, run: clientOutage{clientLoad{driver: d, topics: g.topics, producers: 1, rate: modestRate}, how}.run,
			measures: []measure{longestDelay},
		}
	}
	g.outages, g.cases = true, []suiteCase{failing("stopped", nodeStopped), failing("killed", nodeKilled), failing("frozen", nodeFrozen)}
	return g
}
