package main

import (
	"fmt"
	"reflect"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// A target is a broker under question, with the versions that it says it speaks.
type target struct {
	addr  string
	spans spans
}

// spans are version ranges by API key.
type spans map[int16]span

type span struct {
	Min int16 `json:"min"`
	Max int16 `json:"max"`
}

// reach connects to a broker and asks for its versions.
func reach(addr string) (*target, error) {
	t := &target{addr: strings.Split(addr, ",")[0], spans: spans{}}
	resp, err := t.ask(kmsg.NewPtrApiVersionsRequest())
	if err != nil {
		return nil, fmt.Errorf("%s: %w", addr, err)
	}
	for _, k := range resp.(*kmsg.ApiVersionsResponse).ApiKeys {
		t.spans[k.ApiKey] = span{k.MinVersion, k.MaxVersion}
	}
	return t, nil
}

// ask sends one request on a connection of its own.
func (t *target) ask(req kmsg.Request) (kmsg.Response, error) {
	c, err := dial(t.addr)
	if err != nil {
		return nil, err
	}
	defer c.close()
	id := "oracle"
	ca := &call{req: req, key: req.Key(), version: req.GetVersion(), flexible: req.IsFlexible(), clientID: &id}
	if err := c.write(ca.frame(1)); err != nil {
		return nil, err
	}
	b, err := c.readFrame(answerWait)
	if err != nil {
		return nil, err
	}
	skip := 4
	resp := req.ResponseKind()
	resp.SetVersion(req.GetVersion())
	if resp.IsFlexible() && req.Key() != 18 {
		skip = 5
	}
	if len(b) < skip {
		return nil, fmt.Errorf("answer of %d bytes", len(b))
	}
	return resp, resp.ReadFrom(b[skip:])
}

// warmUp makes the broker create its internal topics and load its coordinators, which takes time only once.
func (t *target) warmUp() {
	end := time.Now().Add(30 * time.Second)
	// By coordinator type, an API that shows whether the broker has that coordinator.
	for coordinator, api := range []kmsg.Key{kmsg.JoinGroup, kmsg.EndTxn, kmsg.ShareFetch} {
		if _, served := t.spans[api.Int16()]; !served {
			continue
		}
		for time.Now().Before(end) && !t.coordinatorKnown(int8(coordinator)) {
			time.Sleep(2 * pollEvery)
		}
	}
	for time.Now().Before(end) && !(t.loaded("g") && t.loaded("t")) {
		time.Sleep(2 * pollEvery)
	}
}

func (t *target) coordinatorKnown(kind int8) bool {
	req := kmsg.NewPtrFindCoordinatorRequest()
	req.Version, req.CoordinatorType, req.CoordinatorKeys = min(6, t.spans[10].Max), kind, []string{"warm"}
	if kind == 2 {
		req.CoordinatorKeys = []string{"warm:AAAAAAAAAAAAAAAAAAAAAQ:0"}
	}
	resp, err := t.ask(req)
	if err != nil {
		return true // it does not speak this; the scenarios will show it
	}
	cs := resp.(*kmsg.FindCoordinatorResponse).Coordinators
	return len(cs) == 1 && cs[0].ErrorCode != 15
}

// loaded asks many groups or transactional ids, so that each partition of the internal topic is touched.
func (t *target) loaded(kind string) bool {
	var req kmsg.Request
	var ids []string
	for i := range 300 {
		ids = append(ids, "warm"+strconv.Itoa(i))
	}
	if kind == "g" {
		r := kmsg.NewPtrDescribeGroupsRequest()
		r.Groups = ids
		req = r
	} else {
		r := kmsg.NewPtrDescribeTransactionsRequest()
		r.TransactionalIDs = ids
		req = r
	}
	resp, err := t.ask(req)
	if err != nil {
		return true
	}
	tree := toTree(reflect.ValueOf(resp).Elem(), "")
	for _, path := range []string{"Groups[*].ErrorCode", "TransactionStates[*].ErrorCode"} {
		for _, c := range at(tree, path) {
			if code := c.(errorCode); code >= 14 && code <= 16 {
				return false
			}
		}
	}
	return true
}

// common are the versions that both sides and this program speak.
func common(a, b spans) spans {
	out := spans{}
	for key, x := range a {
		if y, ok := b[key]; ok {
			out[key] = span{max(x.Min, y.Min), min(x.Max, y.Max)}
		}
	}
	return out
}

// versions reads the version word of a step: N, N..M, all, min, max, or v (the scenario's version, if the API has it).
func (sp spans) versions(key int16, word string, current int16) (list []int16, every bool, err error) {
	r, known := sp[key]
	if req := kmsg.RequestForKey(key); req != nil {
		r.Max = min(r.Max, req.MaxVersion())
		if !known {
			r = span{0, req.MaxVersion()}
		}
	}
	one := func(v int16) ([]int16, bool, error) { return []int16{v}, false, nil }
	switch word {
	case "all":
		for v := r.Min; v <= r.Max; v++ {
			list = append(list, v)
		}
		return list, true, nil
	case "max":
		return one(r.Max)
	case "min":
		return one(r.Min)
	case "v":
		return one(min(max(current, r.Min), r.Max))
	}
	lo, hi, isRange := strings.Cut(word, "..")
	if !isRange {
		hi = lo
	}
	from, err1 := strconv.ParseInt(lo, 10, 16)
	to, err2 := strconv.ParseInt(hi, 10, 16)
	if err1 != nil || err2 != nil {
		return nil, false, fmt.Errorf("version %q", word)
	}
	for v := from; v <= to; v++ {
		list = append(list, int16(v))
	}
	return list, false, nil
}
