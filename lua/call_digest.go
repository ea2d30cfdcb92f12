package lua

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/internal/base/secret"
)

// The calls that a script makes to pxrun's API are recorded, so that `pxrun resume` does not repeat them. This file
// defines which calls are recorded, and when two calls count as the same. A call has a name, such as "host:run" or
// "http.get", and arguments. The first argument of a method is its receiver.

// callTexts flattens a call's function name and arguments into strings. A resume recognizes a recorded call by their
// digest. Timeouts and headers (with their session tokens) are omitted, because they may differ for the same work.
func callTexts(name string, args []Value) []string {
	texts := []string{name}
	// A final table normally holds options. These functions pass it on as data, so all of its keys count.
	takesData := name == "task" || name == "guest:set" || name == "cluster:api"
	for i, arg := range args {
		options, isTable := arg.(map[string]Value)
		if !isTable || i < len(args)-1 || takesData {
			texts = appendTexts(texts, arg)
			continue
		}
		for _, key := range keysOf(options) {
			if key != "timeout" && key != "headers" && options[key] != nil {
				texts = appendTexts(append(texts, key), options[key])
			}
		}
	}
	return texts
}

// appendTexts appends a value with its type and length, so that ({"a"}, "b") and ({"a", "b"}) stay distinct.
func appendTexts(texts []string, v Value) []string {
	switch v := v.(type) {
	case string:
		return append(texts, "text", v)
	case secret.String:
		return append(texts, "text", v.Reveal()) // the digest masks it
	case []string:
		return slices.Concat(texts, []string{"list", strconv.Itoa(len(v))}, v)
	case []Value:
		texts = append(texts, "list", strconv.Itoa(len(v)))
		for _, item := range v {
			texts = appendTexts(texts, item)
		}
		return texts
	case map[string]Value:
		texts = append(texts, "table", strconv.Itoa(len(v)))
		for _, key := range keysOf(v) {
			texts = appendTexts(append(texts, key), v[key])
		}
		return texts
	case guestObject:
		return append(texts, fmt.Sprint("guest ", v.Fields()["id"]))
	case Object:
		return append(texts, v.Class()+" "+v.String())
	case *Function:
		return append(texts, "function")
	}
	return append(texts, fmt.Sprintf("%T %[1]v", v))
}

// leavesScript reports whether a function reads or changes something outside the script, or waits. Such calls are recorded.
func leavesScript(name string) bool {
	prefix, _, _ := strings.Cut(strings.Replace(name, ":", ".", 1), ".")
	switch prefix {
	case "host", "guest", "cluster", "http":
		return prefix != name // host() and cluster() only look up an object
	}
	return slices.Contains([]string{"task", "notify", "report.save", "time.sleep"}, name)
}
