package lua

import (
	"errors"
	"fmt"
	"math"
	"net/url"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
	lua "github.com/yuin/gopher-lua"
)

// An undo function is a Lua function that a script registers with undo.call to revert a change. It may run later in
// another process, with values from a run record on a node. A compromised node could forge that record to attack other
// machines, so this file restricts what the function may access:
//
//  1. After restoring an untrusted single word, such as an ID, it may send HTTP requests only to servers in the site.
//  2. After restoring any other untrusted text, it may send none, and access only the nodes that hold the record.
//  3. It may never change a host that the run's --limit excluded.
//
// A recorded string is trusted if the whole record is, or if the script has just computed the same string itself.

// checkAccess applies the rules to one API call of a running undo function.
func (invocation *undoInvocation) checkAccess(name string, args []Value) error {
	isHTTP := strings.HasPrefix(name, "http.")
	switch {
	case isHTTP && invocation.onlyHostsWithRecord:
		return errors.New(unverifiedAdvice)
	case isHTTP && invocation.onlyKnownServers:
		address, _ := args[0].(string)
		return checkServer(address, invocation.trustedTexts)
	}
	host := hostOfReceiver(args)
	if host == "" || !leavesScript(name) {
		return nil
	}
	holdsRecord := slices.Contains(invocation.inputs.Keepers, host)
	if invocation.onlyHostsWithRecord && !holdsRecord {
		return errors.New(unverifiedAdvice)
	}
	limit := invocation.inputs.Limit
	if excluded := limit != nil && !slices.Contains(limit, host); excluded && mayChange(name, args) {
		return fmt.Errorf("the undo was registered by a run whose --limit excludes %s", host)
	}
	return nil
}

// hostOfReceiver returns the host on which a method of a host or a guest acts, and "" for any other call.
func hostOfReceiver(args []Value) (host string) {
	if len(args) == 0 {
		return ""
	}
	switch receiver := args[0].(type) {
	case hostObject:
		host = receiver.Name()
	case guestObject:
		host, _ = receiver.Fields()["node"].(string)
	}
	return host
}

// classifyRestoredText notes for checkAccess how far a recorded string can be trusted. A string that equals old, the
// value that the script has just computed itself, needs no restriction.
func (invocation *undoInvocation) classifyRestoredText(text string, old lua.LValue) {
	switch {
	case old == lua.LString(text):
	case invocation.inputs.Trusted:
		invocation.trustedTexts = append(invocation.trustedTexts, text)
	case isPlainWord(text):
		invocation.onlyKnownServers = true
	default:
		invocation.onlyHostsWithRecord = true
	}
}

const unverifiedAdvice = "this undo may access only the nodes that recorded it, because the undo contains a string that is not in " +
	"the site. Run pxrun release on the machine that started the run, or pass that run's values with --arg or --var"

// mayChange reports whether a call that leaves the script may change a host or a server.
func mayChange(name string, args []Value) bool {
	if strings.HasPrefix(name, "cluster:") || len(args) == 0 {
		return false
	}
	declaredReadOnly := optionsOf(args)["changes"] == false
	return !slices.Contains(readingCalls, name) && !declaredReadOnly
}

// readingCalls change nothing.
var readingCalls = []string{
	"host:query", "host:read", "host:facts", "guest:query", "guest:config", "guest:snapshots", "guest:can_snapshot",
	"http.get", "http.head", "time.sleep", "notify", "report.save",
}

// checkUndoValues refuses values that cannot be recorded, or that could do harm if a record were forged.
func checkUndoValues(values map[string]Value) error {
	for _, name := range keysOf(values) {
		if !plainWord.MatchString(name) {
			return fmt.Errorf("the name %q is not a single word", name)
		}
		switch v := values[name].(type) {
		case bool:
		case float64:
			if math.IsNaN(v) || math.IsInf(v, 0) {
				return fmt.Errorf("%s must be a finite number", name)
			}
		case string:
			if !isPlainWord(v) {
				return fmt.Errorf("%s must be a single word such as a name or an ID: "+
					"read URLs, paths and other strings from args or from the script's variables instead", name)
			}
		default:
			return fmt.Errorf("%s must be a string, a number or a boolean, got %s: "+
				"the undo function can call host(…) and secret(…) itself", name, kindOf(v))
		}
	}
	return nil
}

// plainWord means nothing to a shell, and is neither an option nor an absolute path.
var plainWord = lazy.Compile(`^(\w[\w.:@/+=,-]{0,199})?$`)

func isPlainWord(text string) bool {
	return plainWord.MatchString(text) && !strings.Contains(text, "..") && !strings.Contains(text, "//")
}

// checkServer refuses a URL unless a string in named equals the URL's host, or contains a URL with that host.
func checkServer(address string, named []string) error {
	parsed, err := url.Parse(address)
	if err != nil || parsed.Host == "" {
		return errors.New("argument 1 (url) must start with http:// or https://")
	}
	server := parsed.Hostname()
	for _, text := range named {
		if text == server || text == parsed.Host {
			return nil
		}
		for _, found := range writtenURL.FindAllStringSubmatch(text, -1) {
			if strings.Trim(found[1], "[]") == server {
				return nil
			}
		}
	}
	return fmt.Errorf("an undo function that receives values may only send requests to servers that are named in the site: "+
		"write the URL of %s in the script or its args", server)
}

// writtenURL finds URLs in a text, and captures their host without login or port.
var writtenURL = lazy.Compile(`https?://(?:[^\s/@"']+@)?(\[[\w:.]+\]|[\w.-]+)`)
