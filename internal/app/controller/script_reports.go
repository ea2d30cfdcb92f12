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
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/notify"
	"github.com/pxrun/pxrun/internal/app/outbox"
	"github.com/pxrun/pxrun/internal/base/safefile"
)

// reportExtensions keep a script from replacing site files, scripts or keys by mistake.
var reportExtensions = []string{".csv", ".tsv", ".txt", ".md", ".html", ".json", ".prom", ".log"}

func checkReportPath(path string) error {
	hidden := strings.Contains("/"+filepath.ToSlash(filepath.Clean(path)), "/.")
	if !filepath.IsLocal(path) || hidden || !slices.Contains(reportExtensions, filepath.Ext(path)) {
		return fmt.Errorf("invalid path %q: use a file below the working directory that is not hidden and ends in one of %s", path, strings.Join(reportExtensions, " "))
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

// saveReport is a script's report.save.
func (s *scriptRun) saveReport(ctx context.Context, path, text string) error {
	if err := checkReportPath(path); err != nil {
		return err
	}
	return s.deliver(ctx, "report", "save "+path, text, func() error { return writeReport(".", path, s.c.Secrets.Redact(text)) })
}

// sendMessage is a script's notify.
func (s *scriptRun) sendMessage(ctx context.Context, subject, body string, only []string) error {
	to, err := notifyTargets(s.doc, only)
	if err != nil {
		return errors.New(err.Error()) // without the exit code for invalid input: the run has begun
	}
	subject = strings.Join(strings.Fields(s.c.Secrets.Redact(subject)), " ")
	if len(only) == 0 {
		to = notify.Recipients(to, event.MomentAttention)
	}
	if len(to) == 0 && !s.c.Sandboxed {
		return s.bus.Emit(ctx, "", "", event.Warning{Text: `not sent, because no notify block gets "attention": ` + subject})
	}
	m := notify.Message{Moment: event.MomentAttention, Subject: "pxrun: " + subject, Body: cmp.Or(body, subject)}
	if s.book.Cluster != nil {
		m.Subject = "pxrun: " + s.book.Cluster.Name + ": " + subject
	}
	if s.req.Lab {
		m.Subject = "[lab] " + m.Subject
	}
	return s.deliver(ctx, "notify", "notify: "+subject, body, func() error { return s.post(ctx, m, to) })
}

// post sends a script's message through the run's outbox.
func (s *scriptRun) post(ctx context.Context, m notify.Message, to []notify.Target) error {
	sink, ok := s.messages.(notifier)
	if !ok { // a rehearsal sends nothing
		return nil
	}
	if len(m.Body) > outbox.MaxBody { // the outbox would shorten it
		to = slices.DeleteFunc(to, func(t notify.Target) bool { return s.c.Notify(ctx, s.doc, m, t.Name) == nil })
	}
	m.ID = s.run.ID() + "/script/" + rand.Text()
	sink.Send(ctx, m, to)
	return ctx.Err()
}

// deliver sends something out of the run and notes that in the journal. --check lists it instead, and a test prints it.
func (s *scriptRun) deliver(ctx context.Context, name, summary, content string, send func() error) error {
	const host = "controller"
	switch {
	case s.req.Script.Check:
		change := module.Change{ID: host + "/" + name, Host: host, Action: module.Run, Summary: summary, Imperative: true}
		s.series.AddPlanned(engine.TaskPlan{Step: s.path(ctx, name), Module: name, Hosts: []engine.HostPlan{{Host: host, Changes: []module.Change{change}}}})
		return nil
	case s.c.Sandboxed:
		s.print(summary + "\n" + content)
		return nil
	}
	if err := send(); err != nil {
		return err
	}
	return s.bus.Emit(ctx, "", "", event.Note{Text: summary})
}
