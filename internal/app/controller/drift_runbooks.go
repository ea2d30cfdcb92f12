package controller

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/app/drift"
	"github.com/pxrun/pxrun/runbooks"
	"github.com/zclconf/go-cty/cty"
)

// This file chooses the runbooks that a drift check plans:
//
//   - By default, all runbooks that declare a desired state. Scripts, and procedures such as upgrades, do not declare one.
//   - If the user names a runbook, or selects its tasks with --only, just that runbook.
//   - --undeclared also lists the objects that no task declares. Beside a named runbook, it therefore needs the other
//     runbooks of the same cluster.

// chooseDriftRunbooks names the runbooks to plan, and says why others are left out. It reads no secret.
func (c *Controller) chooseDriftRunbooks(ctx context.Context, r Request, undeclared bool) (names, leftOut []string, err error) {
	doc, err := c.loadWithoutWarnings(ctx, r, WithoutSecrets)
	if err != nil {
		return nil, nil, err
	}
	names = []string{} // To the caller, nil would mean all runbooks.
	cluster := r.Cluster
	if r.Runbook != "" || len(r.Only) > 0 {
		book, err := c.namedDriftRunbook(doc, r)
		if err != nil {
			return nil, nil, err
		}
		names = append(names, book.Name)
		if !undeclared || book.Cluster == nil {
			return names, nil, nil
		}
		cluster = book.Cluster.Name
	}
	others, leftOut, err := otherDriftRunbooks(doc, r, cluster)
	if err != nil {
		return nil, nil, err
	}
	names = append(names, others...)
	listsUndeclared := undeclared && len(doc.Site.Clusters) > 0 // this needs no runbook
	if len(names) == 0 && !listsUndeclared {
		lines := slices.Concat([]string{"the files have no runbook to compare the cluster with."}, leftOut)
		return nil, nil, Invalid("%s\nSpecify a runbook, or create one from the cluster: pxrun import root@NODE", strings.Join(lines, "\n  "))
	}
	return names, leftOut, nil
}

// namedDriftRunbook returns the runbook that the user has chosen, if it can be compared.
func (c *Controller) namedDriftRunbook(doc *runbooks.Document, r Request) (*engine.Runbook, error) {
	book, err := c.chooseRunbook(doc, r.Runbook)
	if err != nil {
		return nil, err
	}
	if doc.ScriptOf(book.Name) != nil {
		return nil, Invalid("runbook %q is a script, so it declares no desired state to compare.\n"+
			"To see what it would change: pxrun plan %[1]s", book.Name)
	}
	return book, requireSingleCluster(doc, book.Name, r.Cluster)
}

// otherDriftRunbooks lists the runbooks that declare a state, except the one that the user has named.
//
// A runbook may be declared for several clusters (info.Clusters), but one load of the site builds it for only one of them
// (info.Cluster). If that is not enough, the result is a SeveralError. It tells the command to split the request, and to
// call again for each cluster.
func otherDriftRunbooks(doc *runbooks.Document, r Request, cluster string) (names, leftOut []string, err error) {
	checksAllClusters := r.Runbook == "" && !r.splitByCluster
	for _, info := range doc.Runbooks {
		if !checksAllClusters && !slices.Contains(clustersOfRunbook(info), cluster) {
			continue
		}
		if info.BuiltIn || info.Name == r.Runbook || isComparedWithinAnother(doc, info) {
			continue
		}
		if why := whyExcludedFromDrift(doc, info); why != "" {
			if r.Runbook == "" { // A user who names a runbook needs no explanation for the others.
				leftOut = append(leftOut, fmt.Sprintf("runbook %s: %s", info.Name, why))
			}
			continue
		}
		needsAnotherLoad := checksAllClusters || info.Cluster != cluster
		if len(info.Clusters) > 1 && needsAnotherLoad {
			return nil, nil, Fail(engine.ExitInvalid, &SeveralError{info.Name, info.Clusters, doc})
		}
		names = append(names, info.Name)
	}
	return names, leftOut, nil
}

// isComparedWithinAnother reports whether another runbook uses part as a task, so that its differences would be listed twice.
func isComparedWithinAnother(doc *runbooks.Document, part runbooks.RunbookInfo) bool {
	if len(part.Arguments) > 0 || part.Cluster == "" { // as a task, it may get other arguments or hosts
		return false
	}
	return slices.ContainsFunc(doc.Runbooks, func(whole runbooks.RunbookInfo) bool {
		return whole.Cluster == part.Cluster && slices.Contains(whole.Uses, part.Name) && whyExcludedFromDrift(doc, whole) == ""
	})
}

// whyExcludedFromDrift returns the reason why a drift check skips a runbook that the user has not named, or "".
func whyExcludedFromDrift(doc *runbooks.Document, info runbooks.RunbookInfo) string {
	if doc.ScriptOf(info.Name) != nil {
		return "it is a script"
	}
	if info.Drift != nil && !*info.Drift {
		return "it sets drift = false"
	}
	for _, a := range info.Arguments {
		if a.Default == cty.NilVal {
			return "it needs the argument " + a.Name
		}
	}
	if book, _ := doc.Runbook(info.Name); info.Drift == nil && drift.Procedure(book) != "" {
		return fmt.Sprintf("it is a procedure (%s)", drift.Procedure(book))
	}
	return ""
}

// checkTagsOf refuses a tag that none of the runbooks has.
func checkTagsOf(doc *runbooks.Document, names, tags []string) error {
	for _, tag := range tags {
		if len(names) > 0 && !slices.ContainsFunc(names, func(name string) bool { return checkTags(doc, name, []string{tag}) == nil }) {
			return checkTags(doc, names[0], []string{tag})
		}
	}
	return nil
}
