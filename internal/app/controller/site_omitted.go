package controller

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"al.essio.dev/pkg/shellescape"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/rights"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// `-i site/cluster.hcl` reads only that file, although site/users.hcl may belong to the same site. Usually this
// deserves just a warning. But a task that revokes undeclared access would remove the users of the omitted file, so
// such a plan is refused.

const includeOmitted = "To read all files of the site, specify its folder instead of a file."

// omittedFiles lists the files in the same folders as r.Files that belong to the same site, but that r does not read.
func omittedFiles(r Request) []string {
	var beside []string
	for _, file := range lists.Filter(r.Files, isRegularFile) {
		beside = lists.AppendNew(beside, sourceFiles(filepath.Dir(file))...)
	}
	given := lists.Map(slices.Concat(r.Files, r.VarFiles), realPath)
	beside = slices.DeleteFunc(beside, func(file string) bool { return shareFiles(given, []string{realPath(file)}) })
	if len(beside) == 0 {
		return nil
	}
	site := readOutline(r.Files...)
	return lists.Filter(beside, func(file string) bool { return readOutline(file).extends(site) })
}

// OmittedFilesHint names the site's files that a request does not read, and repeats a command with the site's folder.
// It is empty if the request reads all files.
func OmittedFilesHint(r Request, command string) string {
	files := omittedFiles(r)
	if len(files) == 0 {
		return ""
	}
	var paths []string
	for _, path := range r.Files {
		if isRegularFile(path) {
			path = filepath.Dir(path)
		}
		paths = lists.AppendNew(paths, shellescape.Quote(realPath(path)))
	}
	return fmt.Sprintf("this command does not read %s.\n  Use: pxrun %s -i %s", strings.Join(files, ", "), command, strings.Join(paths, " -i "))
}

// warnOfOmittedFiles warns once, also if the command works on several clusters.
func (c *Controller) warnOfOmittedFiles(r Request) {
	files := omittedFiles(r)
	if len(files) == 0 {
		return
	}
	text := "this command does not read " + strings.Join(files, ", ") + ". " + includeOmitted
	if c.Loads != nil {
		if _, shown := c.Loads.warnings.LoadOrStore(text, true); shown {
			return
		}
	}
	if c.WarnAlways != nil {
		c.WarnAlways(text)
		return
	}
	c.View.Warn(text)
}

// refuseOmittedAccess refuses a plan that revokes access only because the file that declares the access is not read.
func (s *session) refuseOmittedAccess(ctx context.Context, plan *engine.Plan) error {
	revoking := lists.Filter(plan.Tasks, s.mayRevoke)
	isDriftCheck := s.driftRunbooks != nil // its plan is never applied
	if len(revoking) == 0 || isDriftCheck {
		return nil
	}
	files := omittedFiles(s.req)
	if len(files) == 0 {
		return nil
	}
	refusal := func(detail string) error {
		return Fail(engine.ExitRefused, fmt.Errorf("the plan revokes undeclared access, but this command does not read %s.\n%s\n%s",
			strings.Join(files, ", "), detail, includeOmitted))
	}
	// Load the site again with the omitted files, and compare what each task would revoke with and without them.
	r := s.req
	r.Files = slices.Concat(r.Files, files)
	doc, problems, err := s.c.Read(ctx, r, false)
	if err != nil {
		return err
	}
	if problems.HasErrors() {
		return refusal("pxrun cannot check which access is declared there: " + problems.Error())
	}
	complete := &session{c: s.c, doc: doc, dialed: s.dialed}
	for _, task := range revoking {
		revoked, err := s.revokedAccess(ctx, task)
		if err != nil {
			return refusal(err.Error())
		}
		undeclared, err := complete.revokedAccess(ctx, task)
		if err != nil {
			return refusal(err.Error())
		}
		if declared := except(revoked, undeclared); len(declared) > 0 {
			return refusal("This access is declared there: " + strings.Join(declared, ", "))
		}
	}
	return nil
}

// mayRevoke reports whether a task revokes undeclared access, or will decide that during the run.
func (s *session) mayRevoke(task engine.TaskPlan) bool {
	acts := func(h engine.HostPlan) bool { return len(h.Changes) > 0 || h.Deferred != "" }
	if task.Deferred == "" && !slices.ContainsFunc(task.Hosts, acts) {
		return false
	}
	m, found := lists.Find(s.c.Modules.All(), func(m module.Module) bool { return m.Spec().Name == task.Module })
	if !found {
		return false
	}
	_, revokes := m.NewArgs().(rights.Surveyor)
	return revokes
}

// revokedAccess names what a task would revoke on its hosts, given the declarations of the session's site.
func (s *session) revokedAccess(ctx context.Context, task engine.TaskPlan) (names []string, err error) {
	conns := map[string]transport.Conn{}
	for _, host := range slices.Concat(task.On, lists.Map(task.Hosts, func(h engine.HostPlan) string { return h.Host })) {
		if conn, reached := s.dialed.Load(host); reached {
			conns[host], _ = conn.(transport.Conn)
		}
	}
	ofTask := func(kind rights.Surveyor) bool { return slices.Contains(kind.Granting(), task.Module) }
	for _, right := range s.surveyAccess(ctx, conns, nil, ofTask) {
		switch {
		case right.Object == rights.Unread:
			return nil, fmt.Errorf("the existing access is %s", right.Text)
		case !right.Revocable() || right.RevokedBy != task.Module:
		case len(right.Hosts) == 0:
			names = append(names, right.Object)
		default:
			names = append(names, lists.Map(right.Hosts, func(host string) string { return right.Object + " on " + host })...)
		}
	}
	return names, nil
}
