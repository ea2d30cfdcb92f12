package lua

import (
	"context"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/plan/replay"
	lua "github.com/yuin/gopher-lua"
)

// A resume does not repeat a finished call such as host:run("hostname"), but returns the call's recorded result. This file
// encodes that result as JSON, in a replay.Outcome. Package replay stores it either in the journal, which is copied to the
// nodes, or in a private file on the controller. The result's content decides which fields of the Outcome get the JSON:
//
//   - An ordinary result goes in Value, which is stored, and in ChecksumText, whose checksum goes to the journal. With that
//     checksum, another controller can recognise the result without the private file.
//   - A result that looks secret goes only in Value, because a checksum in the journal could be used to test guesses.
//   - A result with a known secret goes only in SecretText. Nothing but its checksum is stored, in the private file.

// outcomeOf encodes the results or the error of a call of the named Lua function.
func (s *session) outcomeOf(scope *replay.Scope, name string, args []Value, results []lua.LValue, failure error) replay.Outcome {
	// The result of a change goes to the journal, unless it is Confidential. The result of a read goes to the private file,
	// unless it is Harmless.
	outcome := replay.Outcome{Failed: failure != nil, Confidential: strings.HasPrefix(name, "http.")}
	outcome.Harmless = failure == nil && slices.Contains(harmlessCalls, name)
	stored := storedResults{Guest: receiverGuestFields(args)}
	if failure != nil {
		stored.Error = failure.Error()
	}
	isSensitive := optionsOf(args)["sensitive"] == true || secret.InText(stored.Error)
	values, looksSecret, err := s.encodeUnlessSecret(scope, results, outcome.Harmless)
	stored.Values = values
	text := stored.text()

	cannotBeStored := err != nil || scope.IsSecret(stored.Error) || scope.IsSecret(text) || text == ""
	switch {
	case cannotBeStored:
		outcome.SecretText = s.encodeWithSecrets(results, stored.Error)
	case isSensitive || looksSecret:
		outcome.Value = text
	default:
		outcome.Value, outcome.ChecksumText = text, text
		if stored.Guest != nil { // The checksum covers only the results, and not the guest's fields.
			outcome.ChecksumText = storedResults{Values: values, Error: stored.Error}.text()
		}
	}
	return outcome
}

// harmlessCalls return nothing confidential. Their results go to the journal even when a call changes nothing, and so is a read.
var harmlessCalls = []string{
	"cluster:guests", "cluster:guest", "cluster:votes", "cluster:ceph", "cluster:ha", "time.sleep", "host:write",
	"guest:start", "guest:shutdown", "guest:set", "guest:snapshot", "guest:delete_snapshot", "guest:migrate",
	"guest:can_snapshot",
}

// receiverGuestFields returns the fields of the guest whose method was called, or nil. They are stored with the results,
// because a method such as guest:migrate updates them.
func receiverGuestFields(args []Value) map[string]Value {
	if len(args) > 0 {
		if g, isGuest := args[0].(guestObject); isGuest {
			return g.Fields()
		}
	}
	return nil
}

// encodeUnlessSecret fails if a string in the results has a known secret. It also reports whether a string merely looks like
// a secret, unless the call is harmless.
func (s *session) encodeUnlessSecret(scope *replay.Scope, results []lua.LValue, harmless bool) (values []any, looksSecret bool, err error) {
	inspect := func(text string) bool {
		looksSecret = looksSecret || (!harmless && secret.InText(text))
		return scope.IsSecret(text)
	}
	values, err = (&encoder{s: s, isSecret: inspect}).encodeAll(results)
	return values, looksSecret, err
}

// encodeWithSecrets returns the JSON of the results including their secrets, or "" if they cannot be encoded at all.
func (s *session) encodeWithSecrets(results []lua.LValue, errorText string) string {
	values, err := (&encoder{s: s}).encodeAll(results)
	if err != nil {
		return ""
	}
	return storedResults{Values: values, Error: errorText}.text()
}

// expectResult takes the place of outcomeOf for a successful command or HTTP request. Its result is recorded as soon as the
// output arrives, so that a crash cannot leave a finished change without a result. toTable converts the raw output to the
// table that the script gets.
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
