// A model of what Redis commands do to one key. It is independent of kvorum.

package main

import (
	"sort"
	"strconv"
	"strings"
)

// An entry is the state of a key. The zero value is a key that does not exist.
type entry struct {
	kind string // "string", "hash" or "set"
	// A string itself, or the sorted items of a collection with spaces between them. An item of a hash is "field=value".
	value string
	ttl   string // the time to live as it was set, in seconds; empty if there is none
}

// A result is one possible outcome of a command. Replies are texts: "nil", a number, or the code of an error.
type result struct {
	after entry
	reply string
}

// The type that a command requires. The other commands take a key of any type.
var requiredKind = map[string]string{
	"GET": "string", "GETEX": "string", "GETSET": "string", "GETDEL": "string", "INCRBY": "string", "APPEND": "string",
	"HSET": "hash", "HINCRBY": "hash", "HDEL": "hash", "HGETALL": "hash",
	"SADD": "set", "SPOP": "set", "SMEMBERS": "set",
}

// run returns all possible results of a command, which is given without its key. Only SPOP has more than one.
func run(e entry, command []string) []result {
	name, args := command[0], command[1:]
	if kind := requiredKind[name]; kind != "" && e.exists() && e.kind != kind {
		return []result{{e, "WRONGTYPE"}}
	}
	if name != "SPOP" {
		after, reply := runDeterministic(e, name, args)
		return []result{{after, reply}}
	}
	if !e.exists() {
		return []result{{e, "nil"}}
	}
	var results []result
	for _, member := range strings.Fields(e.value) {
		_, others := e.find(member)
		results = append(results, result{e.withItems("set", others), member})
	}
	return results
}

func runDeterministic(e entry, name string, args []string) (entry, string) {
	switch name {
	case "GET":
		return e, e.valueOrNil()
	case "HGETALL", "SMEMBERS":
		return e, e.value
	case "TTL":
		if !e.exists() {
			return e, "-2"
		} else if e.ttl == "" {
			return e, "-1"
		}
		return e, e.ttl
	case "SET":
		return set(e, args[0], args[1:])
	case "GETSET":
		return entry{"string", args[0], ""}, e.valueOrNil()
	case "GETDEL":
		return entry{}, e.valueOrNil()
	case "DEL":
		return entry{}, bit(e.exists())
	case "INCRBY":
		sum, ok := add(e.value, args[0])
		if !ok {
			return e, "ERR"
		}
		return entry{"string", sum, e.ttl}, sum
	case "APPEND":
		return entry{"string", e.value + args[0], e.ttl}, strconv.Itoa(len(e.value + args[0]))
	case "EXPIRE": // seconds [NX]
		if !e.exists() || len(args) > 1 && e.ttl != "" {
			return e, "0"
		}
		return e.withTTL(args[0]), "1"
	case "PERSIST":
		return e.withTTL(""), bit(e.ttl != "")
	case "GETEX": // PERSIST | EX seconds
		if args[0] == "PERSIST" {
			return e.withTTL(""), e.valueOrNil()
		}
		return e.withTTL(args[1]), e.valueOrNil()
	case "HSET":
		old, others := e.find(args[0])
		return e.withItems("hash", append(others, args[0]+"="+args[1])), bit(old == "")
	case "HINCRBY":
		old, others := e.find(args[0])
		sum, _ := add(strings.TrimPrefix(old, args[0]+"="), args[1])
		return e.withItems("hash", append(others, args[0]+"="+sum)), sum
	case "HDEL":
		old, others := e.find(args[0])
		return e.withItems("hash", others), bit(old != "")
	case "SADD":
		old, others := e.find(args[0])
		return e.withItems("set", append(others, args[0])), bit(old == "")
	}
	panic("the model has no command " + name)
}

// set takes at most one option: NX, XX, KEEPTTL, or EX with seconds.
func set(e entry, value string, option []string) (entry, string) {
	after := entry{"string", value, ""}
	switch {
	case len(option) == 0:
	case option[0] == "NX" && e.exists(), option[0] == "XX" && !e.exists():
		return e, "nil"
	case option[0] == "KEEPTTL":
		after.ttl = e.ttl
	case option[0] == "EX":
		after.ttl = option[1]
	}
	return after, "OK"
}

func (e entry) exists() bool { return e.kind != "" }

func (e entry) valueOrNil() string {
	if !e.exists() {
		return "nil"
	}
	return e.value
}

func (e entry) withTTL(ttl string) entry {
	if e.exists() {
		e.ttl = ttl
	}
	return e
}

// withItems replaces the items of a collection. A collection without items does not exist.
func (e entry) withItems(kind string, items []string) entry {
	if len(items) == 0 {
		return entry{}
	}
	sort.Strings(items)
	return entry{kind, strings.Join(items, " "), e.ttl}
}

// find splits a collection into the item with this member or field, which is empty if there is none, and the other items.
func (e entry) find(name string) (found string, others []string) {
	for _, item := range strings.Fields(e.value) {
		if item == name || strings.HasPrefix(item, name+"=") {
			found = item
		} else {
			others = append(others, item)
		}
	}
	return found, others
}

// add adds two decimal numbers. An empty text counts as 0.
func add(text, increment string) (sum string, ok bool) {
	a, err := strconv.Atoi(text)
	b, _ := strconv.Atoi(increment)
	return strconv.Itoa(a + b), err == nil || text == ""
}

func bit(isSet bool) string {
	if isSet {
		return "1"
	}
	return "0"
}
