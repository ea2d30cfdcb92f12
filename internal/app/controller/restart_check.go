package controller

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/sourcegraph/conc/iter"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/app/records"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/runbooks"
)

// A run may reboot the machine that pxrun runs on only if it can be resumed after the boot. Otherwise a drained node
// would stay out of service. This file checks that in advance:
//
//  1. The run is not interactive, and not caught in a loop of reboots.
//  2. If a timer or the server has started it (it is supervised), that will also resume it, and nothing more is needed.
//  3. Otherwise a systemd unit resumes it, without the user's terminal, SSH agent and environment. A controller with
//     these restrictions (afterBoot) must be able to load the same site and to log in to the hosts.

// checkResumable returns the first reason why the run could not be resumed after a reboot, or nil.
func (k *restarter) checkResumable(ctx context.Context) error {
	s := k.s
	m, err := s.meta("apply") // for a plan: the metadata that its run would have
	if s.run != nil {
		m, err = s.run.Meta(), nil
	}
	if err != nil {
		return err
	}
	if interactive := m.Command == replName; interactive {
		return module.ErrNoRestart
	}
	// If pxrun runs in a container, each node's drain may restart it twice: to move it away and to move it back.
	mostResumes := 2*len(s.doc.Site.Hosts) + 3
	if n := automaticResumes(m); n > mostResumes {
		return fmt.Errorf("the run was already resumed automatically %d times", n)
	}
	if k.supervised() {
		return nil
	}
	return s.checkBootUnit(ctx, m)
}

// checkBootUnit checks that a systemd unit can be installed, and that it could resume the run from its metadata alone.
func (s *session) checkBootUnit(ctx context.Context, m journal.Meta) error {
	withheld := slices.Concat(m.Withheld, s.withheld()) // the sensitive options, which the metadata omits
	switch {
	case s.c.Boot == nil:
		return module.ErrNoRestart
	case len(withheld) > 0:
		return fmt.Errorf("%s is sensitive and not recorded: set it in a --var-file or as a secret", withheld[0])
	case len(s.c.environmentArguments()) > 0:
		name := assignedName(s.c.environmentArguments()[0])
		return fmt.Errorf("%s%s will not be set after the reboot: use --arg", runbooks.ArgumentPrefix, name)
	}
	if err := s.c.Boot.Check(m); err != nil {
		return err
	}
	if s.req.Script.File != "" { // a script file is no runbook of the site, so check the site without a runbook
		m.Command, m.Runbook, m.Arguments = "apply", "", nil
	}
	return s.checkWithController(ctx, s.c.Boot.Controller(), Request{}.withRecordedRun(m))
}

// withoutUser describes the process after the boot in messages.
const withoutUser = "without your terminal, SSH agent and environment"

// checkWithController checks that afterBoot gets the same runbook and notifications as this session, and can log in.
func (s *session) checkWithController(ctx context.Context, afterBoot *Controller, r Request) error {
	if r.Runbook != "" {
		r.SecretsOf = []string{r.Runbook}
	}
	doc, problems, err := afterBoot.Read(ctx, r, WithSecrets)
	if err != nil {
		return err
	}
	if !problems.HasErrors() && r.Runbook != "" {
		var book *engine.Runbook
		book, problems = doc.Runbook(r.Runbook)
		if !problems.HasErrors() {
			if changed := changedSources(s.doc.Sources(s.book, ""), doc.Sources(book, ""), nil); len(changed) > 0 {
				return fmt.Errorf("%s would differ when the files are read again %s", strings.Join(changed, ", "), withoutUser)
			}
		}
	}
	if problems.HasErrors() {
		return fmt.Errorf("the site cannot be loaded %s: %v", withoutUser, firstError(problems)) //nolint:errorlint // it is no invalid input
	}
	for _, n := range doc.Notifies {
		worksNow := func(own runbooks.Notify) bool { return own.Name == n.Name && own.Unreadable == "" }
		if n.Unreadable != "" && slices.ContainsFunc(s.doc.Notifies, worksNow) {
			return fmt.Errorf("notify %q would stop working %s. %s", n.Name, withoutUser, n.Unreadable)
		}
	}
	return s.checkLoginsAfterBoot(ctx, afterBoot, doc, r)
}

// checkLoginsAfterBoot fails if afterBoot cannot log in to a host that this session can reach.
func (s *session) checkLoginsAfterBoot(ctx context.Context, afterBoot *Controller, doc *runbooks.Document, r Request) error {
	network, err := afterBoot.Connect(ctx, doc, r, func(string) {})
	if err != nil {
		return err
	}
	defer func() { _ = network.Close() }() // nothing was sent
	hosts := records.Hosts(doc.Site, r.Cluster)
	failures := iter.Mapper[string, error]{MaxGoroutines: max(len(hosts), 1)}.Map(hosts, func(host *string) error {
		_, err := network.Conn(ctx, *host)
		if err == nil {
			return nil
		}
		if _, errNow := s.net.Conn(ctx, *host); errNow != nil {
			return nil //nolint:nilerr // this session cannot log in either, which the run's gates report
		}
		cause, _, _ := strings.Cut(transport.Explain(err), "\n")
		return fmt.Errorf("pxrun cannot log in %s: %s", withoutUser, cause)
	})
	return cmp.Or(failures...) // the first error
}

// automaticResumes counts the processes that have continued a run since a person last did.
func automaticResumes(m journal.Meta) int {
	n := 0
	for _, r := range m.Resumed {
		n++
		if byPerson := r.Schedule == "" && !r.Automatic; byPerson {
			n = 0
		}
	}
	return n
}
