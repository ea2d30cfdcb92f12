package controller

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"al.essio.dev/pkg/shellescape"
	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/base/input"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/rights"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/runbooks"
)

// `-i site/cluster.hcl` reads only that file, although site/users.hcl may belong to the same site. pxrun points out such omitted
// files, and refuses a plan that would revoke access merely because they were not read.
//
// Another file in the folder may be a separate site, which was left out on purpose. Comparing outlines tells the two cases apart.
// An outline needs only the HCL syntax, and no variables or secrets.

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
	// A folder may also hold unrelated sites, so compare what the files declare.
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
	paths := lists.Map(foldersOf(r.Files), shellescape.Quote)
	return fmt.Sprintf("this command does not read %s.\n  Use: pxrun %s -i %s", strings.Join(files, ", "), command, strings.Join(paths, " -i "))
}

// foldersOf replaces each file by its folder.
func foldersOf(paths []string) (folders []string) {
	for _, path := range paths {
		if isRegularFile(path) {
			path = filepath.Dir(path)
		}
		folders = lists.AppendNew(folders, realPath(path))
	}
	return folders
}

// WholeSiteFlags returns the -i flags of a request, and those that also read the files that it omits. An advised built-in runbook
// needs these files for their gates, hooks and defaults. Both results are empty if no file is omitted, or if the files do not load together.
func (c *Controller) WholeSiteFlags(ctx context.Context, r Request) (own, whole string) {
	omitted := omittedFiles(r)
	if len(omitted) == 0 {
		return "", ""
	}
	paths := slices.Concat(r.Files, omitted)
	// A folder that also holds another site, or a file of variables, cannot stand for the files.
	if folders := foldersOf(r.Files); countSourceFiles(folders) == countSourceFiles(paths) {
		paths = folders
	}
	_, problems, err := c.Read(ctx, Request{Files: paths, VarFiles: r.VarFiles, Vars: r.Vars}, WithoutSecrets)
	if err != nil || problems.HasErrors() {
		return "", ""
	}
	return SiteFlags(journal.Meta{Files: r.Files}), SiteFlags(journal.Meta{Files: paths})
}

func countSourceFiles(paths []string) int {
	return len(slices.Concat(lists.Map(paths, sourceFiles)...))
}

// warnOfOmittedFiles warns once, also if the command works on several clusters.
func (c *Controller) warnOfOmittedFiles(r Request) {
	files := omittedFiles(r)
	if len(files) == 0 {
		return
	}
	text := "this command does not read " + strings.Join(files, ", ") + ". " + includeOmitted
	if c.LoadCache != nil {
		if _, shown := c.LoadCache.warnings.LoadOrStore(text, true); shown {
			return
		}
	}
	if c.WarnAlways != nil {
		c.WarnAlways(text)
		return
	}
	c.View.Warn(text)
}

const maxSiteFile = 1 << 20

// outline is what site files declare, read without evaluating them.
type outline struct {
	kinds    []string // the types of the top-level blocks, such as "cluster"
	names    []string // the blocks that a site can declare only once, such as "cluster.lab"
	clusters []string // the clusters that expressions refer to, also in the form "cluster.lab"
}

func (o outline) has(kind string) bool { return slices.Contains(o.kinds, kind) }

func (o outline) hasInventory() bool { return o.has("cluster") || o.has("host") }

// extends reports whether the files with the outline o seem to be a further part of the given site.
func (o outline) extends(site outline) bool {
	isEmpty := len(o.kinds) == 0
	collidesWithSite := site.declaresAnyOf(o.names)
	if isEmpty || collidesWithSite {
		return false
	}
	if refersToClusters := len(o.clusters) > 0; refersToClusters {
		return site.declaresAnyOf(o.clusters)
	}
	isCompleteSite := o.has("cluster") || (o.has("host") && o.has("runbook"))
	return !isCompleteSite
}

func (o outline) declaresAnyOf(names []string) bool {
	return lists.Overlap(names, o.names)
}

// readOutline returns the combined outline of files and folders.
func readOutline(paths ...string) (o outline) {
	for _, file := range slices.Concat(lists.Map(paths, sourceFiles)...) {
		for _, block := range readBlocks(file) {
			o.kinds = lists.AppendNew(o.kinds, block.Type)
			o.clusters = lists.AppendNew(o.clusters, referencedClusters(block)...)
			repeatable := slices.Contains([]string{"hook", "accept", "defaults"}, block.Type)
			if len(block.Labels) > 0 && !repeatable {
				o.names = append(o.names, block.Type+"."+strings.Join(block.Labels, "."))
			}
		}
	}
	return o
}

// sourceFiles lists the site files that a file or folder stands for. It omits pipes, which can be read only once.
func sourceFiles(path string) []string {
	files := []string{path}
	if entries, err := os.ReadDir(path); err == nil {
		files = lists.Map(lists.Filter(entries, runbooks.IsSource), func(e os.DirEntry) string { return filepath.Join(path, e.Name()) })
	}
	return lists.Filter(files, isRegularFile)
}

func isRegularFile(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.Mode().IsRegular()
}

// readBlocks returns nothing for a file that is not part of any site, such as a variable file.
func readBlocks(file string) hclsyntax.Blocks {
	if _, isSite := runbooks.Peek([]string{file}); !isSite { // this also applies the loader's limits
		return nil
	}
	text, err := input.ReadFile(file, maxSiteFile)
	if err != nil {
		return nil
	}
	parsed, _ := hclsyntax.ParseConfig(runbooks.Normalize(text), file, hcl.InitialPos)
	if body, ok := parsed.Body.(*hclsyntax.Body); ok {
		return body.Blocks
	}
	return nil
}

// referencedClusters finds the references of the form cluster.NAME in a block's attributes.
func referencedClusters(block *hclsyntax.Block) (names []string) {
	for _, attribute := range block.Body.Attributes {
		for _, reference := range attribute.Expr.Variables() {
			if reference.RootName() != "cluster" || len(reference) < 2 {
				continue
			}
			if step, ok := reference[1].(hcl.TraverseAttr); ok {
				names = append(names, "cluster."+step.Name)
			}
		}
	}
	return names
}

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
