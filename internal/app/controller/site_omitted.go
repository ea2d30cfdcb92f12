package controller

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"al.essio.dev/pkg/shellescape"

	"github.com/pxrun/pxrun/internal/base/lists"
)

// `-i site/cluster.hcl` reads only that file, although site/users.hcl may belong to the same site. This file finds such
// omitted files and tells the user about them.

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
