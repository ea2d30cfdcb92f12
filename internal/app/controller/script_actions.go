package controller

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/google/renameio/v2"
	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/notify"
	"github.com/pxrun/pxrun/internal/app/outbox"
	"github.com/pxrun/pxrun/internal/base/safefile"
	"github.com/pxrun/pxrun/internal/plan/outside"
	"github.com/pxrun/pxrun/internal/plan/resume/replay"
	"github.com/pxrun/pxrun/lua"
	"github.com/zclconf/go-cty/cty"
)

// Suppose that a Lua script opens a ticket with an HTTP POST. No host changes, but the request should still appear in the plan,
// need approval, and not be sent again by a resume. So such an outside.Action becomes a task. Messages (notify) and reports
// (report.save) are actions too. They only inform people (Kind.Informs), so the rules for them are looser.

// sendHTTPRequest handles every HTTP request of a script. send does the actual sending.
func (s *scriptRun) sendHTTPRequest(ctx context.Context, r lua.Request, send func(context.Context) error) error {
	a := outside.HTTP(r.Method, r.Server, r.Changes)
	if r.Changes && s.previews {
		// A preview gives the script an empty response. If the script then fails, a hint names the last skipped call.
		s.updateNotes(func(n *scriptNotes) { n.skipped = "http." + a.Name + " to " + a.To })
	}
	return s.runExternalAction(ctx, a, send)
}

// runExternalAction adds the action to the plan in a preview, and sends it in the run. A mere read is sent in both.
func (s *scriptRun) runExternalAction(ctx context.Context, a outside.Action, send func(context.Context) error) error {
	if a.Reads {
		sender := s.series.Target().Outside() // It calls send, except in a rehearsal.
		return sender.Send(ctx, a, send)
	}
	path := s.path(ctx, a.Name)
	call := replay.CallOf(ctx)
	const imperative = true // Like a command, the action cannot tell whether it is needed.
	if !a.Kind.Informs() && s.previews {
		s.noteCall(ctx, call, path)           // This lets the run find the call in the approved plan.
		_ = call.BeginChange(ctx, imperative) // It cannot fail, since a preview writes no journal.
	}
	beforeSending := func(ctx context.Context, p *engine.Plan) error {
		if err := s.approveSending(ctx, a, p); err != nil {
			s.noteUnstartedTask(path, err)
			return err
		}
		if err := call.BeginChange(ctx, imperative); err != nil {
			return err
		}
		return s.recordForTakeover(ctx, a)
	}
	return s.series.Send(ctx, path, a, beforeSending, send) // A preview calls neither function.
}

// approveSending returns nil if the action may be sent.
func (s *scriptRun) approveSending(ctx context.Context, a outside.Action, p *engine.Plan) error {
	hasApprovedPlan := s.approvedPlan != nil
	canGetApproval := s.c.Prompter != nil || s.req.AutoApprove
	// A report or message depends on results that the plan may lack, and cron jobs that change nothing do not pass --auto-approve.
	if a.Kind.Informs() && (hasApprovedPlan || !canGetApproval) {
		return nil
	}
	return s.approveChanges(ctx, p, replay.CallOf(ctx))
}

// recordForTakeover starts to copy the run's journal to its hosts. Without that copy, another controller that takes the run
// over would send the requests of completed steps again.
func (s *scriptRun) recordForTakeover(ctx context.Context, a outside.Action) error {
	// No other controller takes over `pxrun run FILE.lua`, and a repeated report or message does no harm.
	if fromCommandLine := !s.hasRunbookBlock(); fromCommandLine || a.Kind.Informs() {
		return nil
	}
	hosts := s.run.History().Hosts
	if s.book.Cluster == nil && s.script.Hosts != nil {
		hosts = s.script.Hosts
	}
	s.mirror.AddCandidates(hosts)
	return s.mirror.Start(ctx)
}

// saveReport is a script's report.save.
func (s *scriptRun) saveReport(ctx context.Context, path, text string) error {
	if err := checkReportPath(path); err != nil {
		return err
	}
	folder, err := s.reportFolder()
	if err != nil {
		return err
	}
	a := outside.Action{Kind: outside.File, Name: "report", Path: filepath.Join(folder, path)}
	a.Summary = "save " + a.Path
	return s.deliver(ctx, a, text, func(context.Context) error {
		if err := os.MkdirAll(folder, 0o700); err != nil {
			return err
		}
		return writeReport(folder, path, s.c.Secrets.Redact(text))
	})
}

// sendMessage is a script's notify. targetNames selects notify blocks; the default is those that subscribe to "attention".
func (s *scriptRun) sendMessage(ctx context.Context, subject, body string, targetNames []string) error {
	to, err := notifyTargets(s.doc, targetNames)
	if err != nil {
		return errors.New(err.Error()) // without the exit code for invalid input: the run has begun
	}
	subject = strings.Join(strings.Fields(s.c.Secrets.Redact(subject)), " ")
	if len(targetNames) == 0 {
		to = notify.Recipients(to, event.MomentAttention)
	}
	if len(to) == 0 && !s.c.InTest {
		return s.bus.Emit(ctx, "", "", event.Warning{Text: `not sent, because no notify block subscribes to "attention": ` + subject})
	}
	m := notify.Message{Event: event.MomentAttention, Subject: "pxrun: " + subject, Body: cmp.Or(body, subject)}
	if s.book.Cluster != nil {
		m.Subject = "pxrun: " + s.book.Cluster.Name + ": " + subject
	}
	if s.req.Lab {
		m.Subject = "[lab] " + m.Subject
	}
	a := outside.Action{Kind: outside.Message, Name: "notify", Summary: "notify: " + subject}
	return s.deliver(ctx, a, body, func(ctx context.Context) error { return s.post(ctx, m, to) })
}

// reportExtensions keep a script from replacing site files, scripts or keys by mistake.
var reportExtensions = []string{".csv", ".tsv", ".txt", ".md", ".html", ".json", ".prom", ".log"}

func checkReportPath(path string) error {
	hidden := strings.Contains("/"+filepath.ToSlash(filepath.Clean(path)), "/.")
	if !filepath.IsLocal(path) || hidden || !slices.Contains(reportExtensions, filepath.Ext(path)) {
		return fmt.Errorf("invalid path %q: the file must be inside the working directory and must not be hidden. "+
			"Its name must end in one of %s", path, strings.Join(reportExtensions, " "))
	}
	return nil
}

// writeReport replaces a file below dir. It follows no link out of dir.
func writeReport(dir, path, text string) (err error) {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, root.Close()) }()
	if err := root.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	if err := renameio.WriteFile(path, []byte(text), 0o600, renameio.WithRoot(root)); err != nil {
		return err
	}
	return safefile.SyncDir(filepath.Join(dir, filepath.Dir(path)))
}

// reportFolder returns the folder for a script's reports. For `pxrun run FILE.lua` it is the working directory. For a runbook
// of the site it is STATE/reports/CLUSTER, because services can write only to the state folder, and clusters run in parallel.
func (s *session) reportFolder() (string, error) {
	if fromCommandLine := s.script.Args == cty.NilVal; fromCommandLine {
		return ".", nil
	}
	state, err := s.c.StateDir()
	folder := filepath.Join(state, "reports")
	if s.req.Lab {
		folder += "-lab"
	}
	if s.book.Cluster == nil {
		return folder, err
	}
	return filepath.Join(folder, s.book.Cluster.Name), err
}

// post sends a script's message through the run's outbox.
func (s *scriptRun) post(ctx context.Context, m notify.Message, to []notify.Target) error {
	sink, ok := s.messages.(notifier)
	if !ok {
		return errors.New("this run cannot send messages")
	}
	m.Run = s.run.ID()
	if len(m.Body) > outbox.MaxBody {
		// The outbox would shorten the text, so send it directly. Only the targets that fail are left for the outbox.
		// So is the service "proxmox", which must use the run's network: a second one would start another temporary lab.
		to = slices.DeleteFunc(to, func(t notify.Target) bool { return !t.UsesRelay() && s.c.Notify(ctx, s.doc, s.req, m, t.Name) == nil })
	}
	m.ID = s.run.ID() + "/script/" + rand.Text()
	sink.Send(ctx, m, to)
	return ctx.Err()
}

// deliver saves a report or sends a message by calling send. Where `pxrun test` would call send, it prints content instead.
func (s *scriptRun) deliver(ctx context.Context, a outside.Action, content string, send func(context.Context) error) error {
	wouldSend := !s.previews && !s.req.Rehearsal
	if s.c.InTest && wouldSend {
		s.print(a.Summary + "\n" + content)
		return nil
	}
	a.To = "controller" // shown in place of a host
	err := s.runExternalAction(ctx, a, send)
	if _, leftOut := errors.AsType[*outside.LeftOutError](err); leftOut { // a plan or a rehearsal omits the action, and the script goes on
		return nil
	}
	return err
}
