package lua

import (
	"errors"
	"fmt"
	"net/http"
	"path/filepath"

	"github.com/pxrun/pxrun/internal/plan/outside"
	lua "github.com/yuin/gopher-lua"
)

// skippedResponse replaces the response to an HTTP request that a rehearsal (a run on a simulated cluster) did not
// send. Its status is 200, so that the script continues and its work on hosts is rehearsed. If the script reads any
// other field, the script ends without failing.
type skippedResponse struct {
	door outside.Door // collects the skipped work for the report
	// request identifies the request, to count repetitions. It is never shown.
	request string
}

// skippedRequests tracks the HTTP requests that a session did not send.
type skippedRequests struct {
	door    outside.Door // collects the skipped work for the report; nil until a request is skipped
	repeats map[string]int
	// statusWasRead means that the script has seen the invented status 200.
	statusWasRead bool
}

// maxRepeats is how often a script may make the same request before it counts as waiting for another answer.
const maxRepeats = 10

var errNeedsAnswer = errors.New("the script needs the response to a request that was skipped")

// skippedResponseTable builds the Lua table that the script gets as the response. meter.end stops the script with an
// error that pcall cannot catch, and tolerateSkippedRequests then handles that error.
func (s *session) skippedResponseTable(l *lua.LState, r skippedResponse) (lua.LValue, error) {
	if isFirst := s.omitted.door == nil; isFirst {
		s.omitted = skippedRequests{door: r.door, repeats: map[string]int{}}
	}
	s.omitted.repeats[r.request]++
	if s.omitted.repeats[r.request] > maxRepeats {
		return nil, s.meter.end(errNeedsAnswer)
	}
	meta := s.newIndexMetatable(func(l *lua.LState) int {
		if l.Get(2) != lua.LString("status") {
			s.endScript(l, errNeedsAnswer)
		}
		s.omitted.statusWasRead = true
		l.Push(lua.LNumber(http.StatusOK))
		return 1
	})
	response := l.CreateTable(0, 0)
	response.Metatable = meta
	return response, s.meter.alloc(2*tableCost + objectCost + int64(len(r.request)))
}

// storableResults replaces a skippedResponse, which cannot be recorded, with its status. A resume in the lab needs that.
func storableResults(l *lua.LState, results []Value, converted []lua.LValue) []lua.LValue {
	if len(results) != 1 {
		return converted
	}
	if _, skipped := results[0].(skippedResponse); !skipped {
		return converted
	}
	response := l.CreateTable(0, 1)
	response.RawSetString("status", lua.LNumber(http.StatusOK))
	return []lua.LValue{response}
}

// tolerateSkippedRequests reports a script as skipped if its result or error may be due to a missing response. Errors
// from hosts and exceeded limits are returned unchanged.
func (s *session) tolerateSkippedRequests(result Result, err error) (Result, error) {
	if noneSkipped := s.omitted.door == nil; noneSkipped {
		return result, err
	}
	failed, _ := errors.AsType[*Error](err)
	raisedByScript := failed != nil && failed.Cause == nil
	// A verdict is the answer of a check. Retrying the check is useless, because the request would be skipped again.
	wantsRetry := result.Verdict != nil && result.Verdict.Outcome == Retry
	// Any outcome is unreliable once the script has seen the invented status.
	decided := result.Verdict != nil || len(result.Values) > 0 || raisedByScript
	decidedByStatus := decided && s.omitted.statusWasRead
	needsResponse := errors.Is(err, errNeedsAnswer) || wantsRetry || decidedByStatus
	if !needsResponse {
		return result, err
	}
	what := "the result of " + filepath.Base(s.script.Name)
	if failed != nil && failed.Line > 0 {
		what = fmt.Sprintf("%s from line %d", filepath.Base(failed.File), failed.Line)
	}
	what += ", which needs the server's response"
	if raisedByScript {
		what += "; with an assumed status 200, the script reports: " + failed.Message
	}
	s.omitted.door.LeaveOut(what)
	return Result{LeftOut: true, Steps: result.Steps, Memory: result.Memory}, nil
}
