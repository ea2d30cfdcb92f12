package lua

import (
	"context"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/plan/replay"
	lua "github.com/yuin/gopher-lua"
)

// This file turns the result of a script's call into a replay.Outcome, from which a resume can return the same result
// without making the call again. The journal is copied to nodes, so results with secrets must stay out of it.

// outcomeOf encodes the results or the error of a call as JSON. The fields that get it depend on what it contains:
//
//   - With a known secret: SecretText, of which only a checksum is stored, on the controller.
//   - With something that looks like a secret: Value, which a resume returns to the script.
//   - Otherwise: Value, and ChecksumText, whose checksum goes to the journal.
func (s *session) outcomeOf(scope *replay.Scope, name string, args []Value, results []lua.LValue, failure error) replay.Outcome {
	// By default, the journal gets the results of changes but not of reads. Confidential and Harmless override that.
	outcome := replay.Outcome{Failed: failure != nil, Confidential: strings.HasPrefix(name, "http.")}
	outcome.Harmless = failure == nil && slices.Contains(harmlessCalls, name)
	var stored storedResults
	if len(args) > 0 {
		if g, isGuest := args[0].(guestObject); isGuest {
			stored.Guest = g.Fields() // a method such as guest:migrate also updates its receiver
		}
	}
	if failure != nil {
		stored.Error = failure.Error()
	}
	mayBeSecret := optionsOf(args)["sensitive"] == true || secret.InText(stored.Error)
	// The encoder passes each string to isSecret. A known secret fails the encoding; a suspected one is only noted.
	isSecret := func(text string) bool {
		mayBeSecret = mayBeSecret || (!outcome.Harmless && secret.InText(text))
		return scope.IsSecret(text)
	}
	values, err := (&encoder{s: s, isSecret: isSecret}).encodeAll(results)
	stored.Values = values
	if text := stored.text(); err == nil && !scope.IsSecret(stored.Error) && !scope.IsSecret(text) {
		outcome.Value = text
	}
	if isWithheld := outcome.Value == ""; isWithheld {
		if values, err := (&encoder{s: s}).encodeAll(results); err == nil {
			outcome.SecretText = storedResults{Values: values, Error: stored.Error}.text()
		}
		return outcome
	}
	if mayBeSecret {
		return outcome
	}
	outcome.ChecksumText = outcome.Value
	if stored.Guest != nil { // only the results are compared, not the receiver's fields
		stored.Guest = nil
		outcome.ChecksumText = stored.text()
	}
	return outcome
}

// harmlessCalls return nothing confidential, so the journal may have their results although they changed nothing.
var harmlessCalls = []string{
	"cluster:guests", "cluster:guest", "cluster:votes", "cluster:ceph", "cluster:ha", "time.sleep", "host:write",
	"guest:start", "guest:shutdown", "guest:set", "guest:snapshot", "guest:delete_snapshot", "guest:migrate",
	"guest:can_snapshot",
}

// expectResult lets a command or a request record its result before its change is reported as done, so that a crash cannot
// separate the two. toTable converts the raw output to the table that the script gets.
func expectResult(ctx context.Context, confidential bool, toTable func(any) Value) {
	call := replay.CallOf(ctx)
	call.Expect(func(output any) replay.Outcome {
		outcome := replay.Outcome{Confidential: confidential}
		e := outputEncoder{isSecret: call.IsSecret}
		text := storedResults{Values: []any{e.encode(toTable(output))}}.text()
		if !e.hasSecret && !call.IsSecret(text) {
			outcome.Value = text
		}
		return outcome
	})
}

// outputEncoder writes the format of encoder from Go values. It runs on the command's goroutine, which must not use the
// interpreter.
type outputEncoder struct {
	isSecret    func(string) bool
	hasSecret   bool
	lastTableID int
}

func (e *outputEncoder) encode(v Value) any {
	switch v := v.(type) {
	case string:
		e.hasSecret = e.hasSecret || e.isSecret(v)
		return storedString(v)
	case map[string]Value:
		e.lastTableID++
		t := &storedTable{ID: e.lastTableID}
		for _, name := range keysOf(v) {
			t.Pairs = append(t.Pairs, name, e.encode(v[name]))
		}
		return t
	}
	return v
}
