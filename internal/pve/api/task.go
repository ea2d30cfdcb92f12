package api

import (
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/internal/pve/tasklog"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// Task is work that a call has started in the background. The call's success says nothing about it.
type Task struct {
	UPID, Node string
	call       Call
}

// Task returns the task that a write has answered with, if it has.
func (c Call) Task(r transport.Result) (Task, bool) {
	var upid string
	if data, err := c.Answer(r); err != nil || json.Unmarshal(data, &upid) != nil {
		return Task{}, false
	}
	task, valid := tasklog.ParseUPID(upid)
	if !valid {
		return Task{}, false
	}
	return Task{UPID: upid, Node: task.Node, call: c}, true
}

// TaskStatus is the state of a task.
type TaskStatus struct {
	Status string `json:"status"`
	Exit   string `json:"exitstatus"`
}

// Ended reports whether Exit is final.
func (s TaskStatus) Ended() bool { return s.Status == "stopped" }

// Status reads the state of the task.
func (t Task) Status(ctx context.Context, conn transport.Conn) (s TaskStatus, err error) {
	err = Do(ctx, conn, Get(Join("/nodes", t.Node, "tasks", t.UPID, "status"), nil), &s)
	return s, err
}

// Progress gives what holds at the task's end, and a function that says how far it is. A restore's log tells that.
func (t Task) Progress(conn transport.Conn) (end string, progress func(context.Context) string) {
	read, last := 0, "the task is still running"
	task, _ := tasklog.ParseUPID(t.UPID)
	if !strings.HasSuffix(task.Kind, "restore") {
		return "the task " + t.UPID + " has finished", func(context.Context) string { return last }
	}
	return fmt.Sprintf("guest %s is restored on %s", task.ID, t.Node), func(ctx context.Context) string {
		var log []struct {
			N int
			T string
		}
		call := Get(Join("/nodes", t.Node, "tasks", t.UPID, "log"), url.Values{"start": {strconv.Itoa(read)}, "limit": {"1000"}})
		if Do(ctx, conn, call, &log) == nil && len(log) > 0 && log[0].T != "no content" {
			read = log[len(log)-1].N
			last, _, _ = strings.Cut(t.call.mask(log[len(log)-1].T), " (read ")
		}
		return last
	}
}

// logLines is how much of a task's log a message quotes.
const logLines = 5

// Outcome judges a task that has ended: a warning, an *Error with the end of its log, or neither.
func (t Task) Outcome(ctx context.Context, conn transport.Conn, s TaskStatus) (warning string, err error) {
	if s.Exit == "OK" {
		return "", nil
	}
	warned := strings.HasPrefix(s.Exit, "WARNINGS: ")
	var log []struct{ T string }
	var lines []string
	if err := Do(ctx, conn, Get(Join("/nodes", t.Node, "tasks", t.UPID, "log"), url.Values{"limit": {"0"}}), &log); err != nil {
		lines = append(lines, "cannot be read: "+err.Error())
	}
	for _, entry := range log {
		line := strings.TrimSpace(entry.T)
		if line != "" && !strings.HasPrefix(line, "TASK ") && (!warned || strings.HasPrefix(line, "WARN")) {
			lines = append(lines, line)
		}
	}
	text := s.Exit
	if len(lines) > 0 {
		text += "; log: " + strings.Join(lines[max(0, len(lines)-logLines):], "; ")
	}
	text = t.call.mask(text) + " (on " + t.Node + ": pvenode task log " + t.UPID + ")"
	if warned {
		return t.call.String() + ": the task ended with " + text, nil
	}
	return "", &Error{Call: t.call.String(), Message: "the task failed: " + text}
}
