// Turns the history of a key into operations and a model for porcupine. The exceptions to linearizability that
// docs/concepts/guarantees.md states are in `relax`, except for stale replies in other regions, which clients mark.

package main

import (
	"fmt"
	"math"
	"strings"

	"github.com/anishathalye/porcupine"
)

// A request is `Request` of ../src/linearizability/history.ts, which describes the fields.
type request struct {
	Client     int
	Member     int
	Form       string
	Commands   [][]string
	Replies    []string
	Watch      int
	MayBeStale bool
	CallUs     int64
	ReturnUs   int64
}

// The return time of a request with an unknown outcome. It may take effect at any time after its call, or never, which is
// the same as after all others.
const never = math.MaxInt64

type state struct {
	entry
	watches uint64 // a bit for each WATCH since the entry last changed
	// When the request that last changed the entry was sent. It keeps a relaxed read from returning a write of the future.
	writtenUs int64
}

var model = (&porcupine.NondeterministicModel{
	Init: func() []any { return []any{state{}} },
	Step: func(before, input, _ any) []any { return step(before.(state), input.(request)) },
	DescribeOperation: func(input, _ any) string {
		r := input.(request)
		return fmt.Sprintf("%s %v -> %s", r.Form, r.Commands, r.describeReplies())
	},
	DescribeState: func(s any) string { return fmt.Sprint(s.(state).entry) },
}).ToModel()

// step returns the states in which the key can be after the request, and none if the request cannot have had its replies.
func step(s state, r request) (states []any) {
	if r.Form == "watch" {
		s.watches |= 1 << r.Watch
		return []any{s}
	}
	if r.Form == "transaction" && r.Watch != 0 && s.watches&(1<<r.Watch) == 0 {
		if r.Replies == nil {
			return []any{s}
		}
		return nil
	}
	if r.isPlainRead() && s.writtenUs > r.ReturnUs {
		return nil
	}
	entries := []entry{s.entry}
	for i, command := range r.Commands {
		var next []entry
		for _, e := range entries {
			for _, result := range run(e, command) {
				if r.Replies == nil || result.reply == r.Replies[i] {
					next = append(next, result.after)
				}
			}
		}
		entries = next
	}
	for _, e := range entries {
		if e == s.entry {
			states = append(states, s)
		} else {
			states = append(states, state{entry: e, writtenUs: r.CallUs})
		}
	}
	return states
}

// operationsOf gives each request the interval between its call and its return. One that may be stale can see any earlier
// state.
func operationsOf(requests []request) (operations []porcupine.Operation) {
	for _, r := range requests {
		if r.ReturnUs == 0 {
			r.ReturnUs = never
		}
		if r.MayBeStale {
			r.CallUs = 0
		}
		operations = append(operations, porcupine.Operation{ClientId: r.Client, Input: r, Call: r.CallUs, Return: r.ReturnUs})
	}
	return operations
}

// relax applies kvorum's exception for plain reads, which must see the writes that were acknowledged before they began, and
// may see or miss those in flight. So a read's interval reaches from the last such acknowledgment to the end of the last write
// that overlaps it.
func relax(strict []porcupine.Operation) []porcupine.Operation {
	operations := append([]porcupine.Operation(nil), strict...)
	for i, read := range operations {
		if !read.Input.(request).isPlainRead() {
			continue
		}
		relaxed := &operations[i]
		relaxed.Call = 0
		for _, write := range strict {
			if !write.Input.(request).mayWrite() || write.Call > read.Return {
				continue
			}
			if write.Return < read.Call && write.Return >= relaxed.Call {
				relaxed.Call = write.Return + 1
			}
			if write.Return > relaxed.Return {
				relaxed.Return = write.Return
			}
		}
	}
	return operations
}

var reads = map[string]bool{"GET": true, "TTL": true, "HGETALL": true, "SMEMBERS": true}

func (r request) isPlainRead() bool { return r.Form == "command" && r.Watch == 0 && !r.mayWrite() }

func (r request) mayWrite() bool {
	for _, command := range r.Commands {
		if !reads[command[0]] {
			return true
		}
	}
	return false
}

func (r request) describeReplies() string {
	if r.Replies == nil {
		return "?"
	}
	return strings.Join(r.Replies, ", ")
}
