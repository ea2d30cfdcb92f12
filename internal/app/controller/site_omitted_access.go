package controller

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/rights"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// Some tasks revoke all access that the site does not declare, such as unknown users. With `-i site/cluster.hcl`, such a
// task would remove the users of site/users.hcl, merely because that file was not read. This file refuses such a plan.

// refuseOmittedAccess refuses a plan that revokes access only because the file that declares the access is not read.
func (s *session) refuseOmittedAccess(ctx context.Context, plan *engine.Plan) error {
	revoking := lists.Filter(plan.Tasks, s.mayRevoke)
	isDriftCheck := s.comparedRunbooks != nil // its plan is never applied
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
	doc, problems, err := s.c.Read(ctx, r, WithoutSecrets)
	if err != nil {
		return err
	}
	if problems.HasErrors() {
		return refusal("pxrun cannot check which access is declared there: " + problems.Error())
	}
	wholeSite := &session{c: s.c, doc: doc, dialed: s.dialed}
	for _, task := range revoking {
		revoked, err := s.revokedAccess(ctx, task)
		if err != nil {
			return refusal(err.Error())
		}
		revokedAnyway, err := wholeSite.revokedAccess(ctx, task)
		if err != nil {
			return refusal(err.Error())
		}
		if declared := except(revoked, revokedAnyway); len(declared) > 0 {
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
	_, revokes := m.NewArgs().(rights.Surveyor) // the interface of the modules that look for undeclared access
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
	// surveyAccess lists undeclared access, but skips kinds (such as API tokens) that the site never declares.
	// isKindOfTask makes it list the kind that this task manages anyway.
	isKindOfTask := func(kind rights.Surveyor) bool { return slices.Contains(kind.Granting(), task.Module) }
	for _, right := range s.surveyAccess(ctx, conns, nil, isKindOfTask) {
		if readFailed := right.Object == rights.Unread; readFailed {
			return nil, fmt.Errorf("the existing access is %s", right.Text)
		}
		revokedByTask := right.Revocable() && right.RevokedBy == task.Module
		switch {
		case !revokedByTask:
			continue
		case len(right.Hosts) == 0:
			names = append(names, right.Object)
		default:
			names = append(names, lists.Map(right.Hosts, func(host string) string { return right.Object + " on " + host })...)
		}
	}
	return names, nil
}
