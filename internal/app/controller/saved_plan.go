package controller

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"al.essio.dev/pkg/shellescape"
	"github.com/google/renameio/v2"
	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/base/input"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/safefile"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/plan/checkout"
	"github.com/pxrun/pxrun/internal/plan/sitecode"
	"github.com/pxrun/pxrun/runbooks"
)

// SavedPlan is the file that plan --out writes: a plan and its command line. `pxrun apply FILE` plans again with that
// command line, and refuses the saved plan as stale if the two differ.
type SavedPlan struct {
	Type        string   `json:"type"` // pxrun plan
	Paths       []string `json:"paths"`
	VarFiles    []string `json:"var_files,omitempty"`
	Vars        []string `json:"vars,omitempty"`
	Cluster     string   `json:"cluster,omitempty"` // of --cluster
	Limit       []string `json:"limit,omitempty"`
	Tags        []string `json:"tags,omitempty"`
	SkipTags    []string `json:"skip_tags,omitempty"`
	Only        []string `json:"only,omitempty"`
	Accept      []string `json:"accept,omitempty"`
	Lab         bool     `json:"lab,omitempty"`
	Args        []string `json:"args,omitempty"`
	Parallelism int      `json:"parallelism,omitempty"`
	// Guests are those that the tags of groups have selected.
	Guests taggedGuests `json:"guests,omitempty"`
	// Timestamp is the value of timestamp(). It is zero in the plans of older versions.
	Timestamp time.Time `json:"timestamp,omitzero"`
	// Inputs are digests of the arguments, variables and environment; nil in plans of versions that did not record them.
	Inputs map[string]string `json:"inputs"`
	Plan   json.RawMessage   `json:"plan"`
	// Checkout and Review are missing from the files of older versions, and from plans that stay in memory.
	Checkout *checkout.Manifest `json:"checkout,omitempty"`
	Review   Review             `json:"review,omitzero"`

	plan *engine.Plan
}

// Request returns the request that applies the plan. The variables and arguments of r override the saved ones.
func (p *SavedPlan) Request(r Request) Request {
	r.Saved, r.AutoApprove, r.Runbook, r.Lab = p, true, p.plan.Runbook, r.Lab || p.Lab
	r.Cluster = cmp.Or(p.Cluster, r.Cluster)
	r.Files, r.Limit, r.Tags, r.SkipTags, r.Only = p.Paths, p.Limit, p.Tags, p.SkipTags, p.Only
	r.Accept, r.recordedArguments = p.Accept, p.Args
	r.guests = p.Guests
	r.timestamp = p.Timestamp
	r.VarFiles, r.Vars, r.Arguments = slices.Concat(p.VarFiles, r.VarFiles), slices.Concat(p.Vars, r.Vars), slices.Concat(p.Args, r.Arguments)
	return r
}

const savedPlanType = "pxrun plan"

// savePlan writes the plan with absolute paths, so that it works in any folder. Values of --var and --arg are kept unless they
// are sensitive: those must be given again.
func (s *session) savePlan(ctx context.Context, plan *engine.Plan, file string) error {
	if plan.Blocked() != nil {
		return s.c.skipSavingBlockedPlan(file)
	}
	saved, err := s.newSavedPlan(plan)
	if err != nil {
		return err
	}
	if saved.Checkout, err = s.manifest(file); err != nil {
		return err
	}
	saved.Review = s.reviewOf(ctx, plan, saved)
	content, err := json.MarshalIndent(saved, "", "  ")
	if err != nil {
		return err
	}
	if err := safefile.WriteFile(file, append(content, '\n'), 0o600); err != nil {
		return fmt.Errorf("cannot save the plan: %w", err)
	}
	next := "Saved. Apply exactly this plan with: pxrun apply " + s.argumentsOfApplyCommand(file)
	if len(saved.Review.NotRun) > 0 {
		next = "Saved for review only. Show it with: pxrun show " + shellescape.Quote(file)
	}
	s.c.View.Info("\n" + saved.plannedWithLine() + next)
	return nil
}

func (s *session) newSavedPlan(plan *engine.Plan) (*SavedPlan, error) {
	key, err := s.c.planKey()
	if err != nil {
		return nil, err
	}
	var text bytes.Buffer
	if err := plan.Save(&text, s.c.redaction()); err != nil {
		return nil, err
	}
	saved := &SavedPlan{
		Type: savedPlanType, Cluster: s.req.Cluster, Limit: s.req.Limit, Tags: s.req.Tags, SkipTags: s.req.SkipTags, Only: s.req.Only,
		Lab: s.req.Lab, Plan: text.Bytes(), Args: s.publicArguments(), Parallelism: s.req.Parallelism, Inputs: s.doc.Inputs(key),
		Accept: s.req.Accept, Guests: s.req.guests, Timestamp: s.req.timestamp,
	}
	saved.Vars = lists.Filter(s.req.Vars, func(v string) bool { return !sensitiveVariable(s.doc, v) })
	if saved.Paths, err = Absolute(s.req.Paths()); err != nil {
		return nil, err
	}
	if saved.VarFiles, err = Absolute(s.req.VarFiles); err != nil {
		return nil, err
	}
	return saved, nil
}

// Redacted is the plan itself, without secrets.
func (p *SavedPlan) Redacted() *engine.Plan { return p.plan }

// skipSavingBlockedPlan warns, and removes an older plan in file, which the user might otherwise apply by mistake.
func (c *Controller) skipSavingBlockedPlan(file string) error {
	text := "the plan cannot be applied, so it was not saved"
	if _, isPlan, _ := OpenPlan(file); isPlan { // even if it is damaged
		if err := os.Remove(file); err != nil {
			return fmt.Errorf("cannot remove the older plan: %w", err)
		}
		text += "; the older plan in " + file + " was removed"
	}
	c.View.Warn(text)
	return nil
}

// sensitiveVariable reports whether the NAME=VALUE of a variable must not be stored.
func sensitiveVariable(doc *runbooks.Document, assignment string) bool {
	for _, v := range doc.Variables {
		if v.Name == assignedName(assignment) {
			return v.Sensitive || secret.HasKey(assignment)
		}
	}
	return false
}

// OpenPlan reads a saved plan. ok is false when the file is something else, such as a site.
func OpenPlan(file string) (saved *SavedPlan, ok bool, err error) {
	if info, err := os.Stat(file); err != nil || !info.Mode().IsRegular() { // a pipe can be read only once
		return nil, false, nil //nolint:nilerr // the loader says what is wrong with the path
	}
	raw, err := input.ReadFile(file, input.MaxFile)
	if err == nil && len(raw) == 0 && filepath.Ext(file) != ".hcl" {
		return nil, true, Invalid("%s is empty; if it is a saved plan, copy it again or create a new plan with pxrun plan --out", file)
	}
	if err == nil {
		raw, err = input.Decode(raw)
	}
	if err != nil || !bytes.HasPrefix(bytes.TrimSpace(raw), []byte("{")) || !bytes.Contains(raw, []byte(`"`+savedPlanType+`"`)) {
		return nil, false, nil //nolint:nilerr // the loader says what is wrong with the file
	}
	text, err := input.Text(raw)
	if err == nil {
		err = json.Unmarshal(text, &saved)
	}
	if err != nil {
		return nil, true, Invalid("the saved plan %s is truncated or damaged: %w\nFix: copy the file again, or create a new plan with pxrun plan --out", file, err)
	}
	if saved.Type != savedPlanType {
		return nil, false, nil
	}
	if err := saved.Parse(); err != nil {
		return nil, true, Invalid("%s: %w", file, err)
	}
	return saved, true, nil
}

// Parse completes a plan that was decoded from JSON.
func (p *SavedPlan) Parse() (err error) {
	p.plan, err = engine.LoadPlan(bytes.NewReader(p.Plan))
	return err
}

// digestSources computes the digest of the site's files and values. The key stays in the state folder, so that a plan does
// not help in guessing secrets.
func (s *session) digestSources() error {
	key, err := s.c.planKey()
	if err != nil {
		return err
	}
	s.planKey = key
	s.siteDigest = s.doc.Digest(key)
	return nil
}

func (c *Controller) planKey() ([]byte, error) {
	dir, err := c.StateDir()
	if err != nil {
		return nil, err
	}
	key, err := readOrCreateKey(filepath.Join(dir, "plan.key"))
	if err != nil {
		return nil, fmt.Errorf("cannot load the key for saved plans: %w", err)
	}
	return key, nil
}

// readOrCreateKey is safe for concurrent processes: only the first link succeeds, and all of them read that file.
func readOrCreateKey(file string) ([]byte, error) {
	key, err := os.ReadFile(file)
	if !errors.Is(err, fs.ErrNotExist) {
		return key, err
	}
	if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
		return nil, err
	}
	key = make([]byte, 32)
	if _, err := rand.Read(key); err != nil {
		return nil, err
	}
	f, err := renameio.NewPendingFile(file, renameio.WithPermissions(0o600))
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Cleanup() }()
	if _, err := f.Write(key); err != nil {
		return nil, err
	}
	if err := f.Sync(); err != nil {
		return nil, err
	}
	if err := os.Link(f.Name(), file); err != nil && !errors.Is(err, fs.ErrExist) {
		return nil, err
	}
	return os.ReadFile(file)
}

// redaction returns the function that masks secrets. It is nil if there are none, so that the caller can skip the search.
func (c *Controller) redaction() func(string) string {
	if c.Secrets.Empty() {
		return nil
	}
	return c.Secrets.Redact
}

// Review is the part of a saved plan's file that is only for people: `pxrun show` prints it, so that a reviewer sees
// what `pxrun plan` printed. It is redacted, and does not affect whether the plan is stale.
type Review struct {
	// Flags is the line that says how the plan was asked for.
	Flags string `json:"flags,omitempty"`
	// Summary has the plan's last lines: the totals, what stops, and what cannot be undone.
	Summary  string   `json:"summary,omitempty"`
	Warnings []string `json:"warnings,omitempty"`
	// NotRun is the site's code that was skipped. With any, the plan cannot be applied.
	NotRun []string `json:"not_run,omitempty"`
}

func (s *session) reviewOf(ctx context.Context, plan *engine.Plan, saved *SavedPlan) Review {
	redact := s.c.Secrets.Redact
	r := Review{
		Flags:    redact(strings.TrimSpace(saved.plannedWithLine())),
		Warnings: lists.Map(s.warnings.list(), redact),
		NotRun:   lists.Map(sitecode.Skipped(ctx), redact),
	}
	if v, ok := s.c.View.(interface{ Summary(p *engine.Plan) string }); ok {
		r.Summary = v.Summary(plan)
	}
	return r
}

// warningLog is a sink that keeps the warnings of a plan.
type warningLog struct {
	mu    sync.Mutex
	hosts map[string][]string // by text
}

// Handle implements event.Sink.
func (l *warningLog) Handle(_ context.Context, e event.Event) error {
	if w, ok := e.Body.(event.Warning); ok {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.hosts[w.Text] = append(l.hosts[w.Text], strings.Fields(e.Host)...)
	}
	return nil
}

// Close implements event.Sink.
func (*warningLog) Close() error { return nil }

func (l *warningLog) list() (all []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for text, hosts := range l.hosts {
		if len(hosts) > 0 {
			text = strings.Join(lists.SortedSet(hosts), ", ") + ": " + text
		}
		all = append(all, text)
	}
	slices.Sort(all)
	return all
}
