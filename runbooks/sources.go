package runbooks

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"al.essio.dev/pkg/shellescape"
	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/pxrun/pxrun/internal/base/budget"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/input"
	"github.com/pxrun/pxrun/internal/base/lazy"
)

// Limits of what is read. A file that people write is far below them; what is above is a mistake (a database dump, a
// disk image), and reading it would take all memory before the mistake could be named.
const (
	maxFileSize = budget.MaxFileSize
	maxFiles    = 1000
)

// sources are the files of a document.
type sources struct {
	base    string
	budget  *budget.Budget
	unsaved map[string][]byte // of Options
	files   map[string]*hcl.File
	// order is the names in the order of the command line, then by name: the order of everything else.
	order []string
	diags diag.List
	// broken are the files with syntax errors: what is left of them is not judged any further.
	broken map[string]bool
}

// readSources reads and parses files and folders.
func readSources(ctx context.Context, paths []string, base string, unsaved map[string][]byte) *sources {
	s := &sources{base: base, budget: budget.New(ctx, budget.Default()), unsaved: unsaved, files: map[string]*hcl.File{}, broken: map[string]bool{}}
	if len(paths) == 0 {
		s.diags = diag.Error("No files", "No file or folder was specified.", diag.Range{})
	}
	seen := map[string]bool{} // by absolute path: resume has those of its run, and -i may name the same files again
	for _, p := range paths {
		for _, name := range s.expand(p) {
			if abs, err := filepath.Abs(s.open(name)); err != nil || !seen[abs] {
				seen[abs] = true
				s.read(name)
			}
		}
	}
	return s
}

func (s *sources) open(name string) string {
	if s.base == "" || filepath.IsAbs(name) {
		return name
	}
	return filepath.Join(s.base, name)
}

// IsSource reports whether an entry of a site's folder is read.
func IsSource(e fs.DirEntry) bool {
	return filepath.Ext(e.Name()) == ".hcl" && !strings.HasPrefix(e.Name(), ".") && !e.IsDir()
}

// nearSource matches the names that were probably meant to be read: NODES.HCL, or site.hcl.txt as Notepad saves it.
var nearSource = lazy.Compile(`(?i)^([^.].*)\.hcl(?:\.txt|[ .]*)$`)

// expand lists the files that a path of the command line stands for.
func (s *sources) expand(path string) []string {
	info, err := os.Stat(s.open(path))
	if _, written := s.unsavedText(path); written && errors.Is(err, fs.ErrNotExist) {
		return []string{filepath.Clean(path)}
	}
	if err != nil {
		s.fail(path, "No such file", "File not read", err)
		return nil
	}
	if !info.IsDir() && input.HasSuffix(path, ".lua") {
		detail := fmt.Sprintf(`%q is a script, not a site. Declare it as runbook "NAME" { script = %[1]q }, and use that name.`, path)
		s.add(diag.Error("Not a site", detail, diag.Range{}))
		return nil
	}
	if !info.IsDir() {
		return []string{filepath.Clean(path)}
	}
	entries, err := os.ReadDir(s.open(path))
	if err != nil {
		s.fail(path, "No such folder", "Folder not read", err)
		return nil
	}
	var names []string
	for _, e := range entries {
		if IsSource(e) {
			names = append(names, filepath.Join(path, e.Name()))
		} else if m := nearSource.FindStringSubmatch(e.Name()); m != nil && !e.IsDir() {
			s.add(diag.Warning("File not read", fmt.Sprintf("%q was skipped. In a folder, pxrun reads only files with the lower-case extension .hcl. "+
				"To include the file, rename it to %q.", filepath.Join(path, e.Name()), m[1]+".hcl"), diag.Range{}))
		}
	}
	names = append(names, s.newIn(path, names)...)
	switch {
	case len(names) == 0:
		s.add(diag.Error("Empty folder", emptyFolder(path), diag.Range{}))
	case len(names) > maxFiles:
		s.add(diag.Error("Too many files", fmt.Sprintf("The folder %q contains %d .hcl files; the limit is %d.", path, len(names), maxFiles), diag.Range{}))
		return nil
	}
	return names
}

func emptyFolder(path string) string {
	next := "pxrun init"
	if filepath.Clean(path) != "." {
		next = "cd " + shellescape.Quote(path) + " && " + next
	}
	return fmt.Sprintf("The folder %q contains no .hcl files. Specify your site with -i, or create a site: %s", path, next)
}

func (s *sources) add(l diag.List) { s.diags = append(s.diags, l...) }

func (s *sources) fail(path, missing, other string, err error) {
	var cause *fs.PathError
	if errors.As(err, &cause) {
		err = cause.Err
	}
	if errors.Is(err, fs.ErrNotExist) {
		s.add(diag.Error(missing, fmt.Sprintf("%q does not exist.", path), diag.Range{}))
		return
	}
	s.add(diag.Error(other, fmt.Sprintf("%q cannot be read: %v.", path, err), diag.Range{}))
}

func (s *sources) read(name string) {
	if _, twice := s.files[name]; twice || s.budget.Stopped() != nil {
		return
	}
	src, diags := s.text(name)
	if src == nil {
		s.add(diags)
		return
	}
	file, diags := parse(src, name)
	if diags.HasErrors() {
		s.broken[name] = true
	}
	s.add(diags)
	if file != nil {
		s.budget.Apply(file.Body)
		s.files[name] = file
		s.order = append(s.order, name)
	}
}

// text is what a file holds, or would hold if it were saved.
func (s *sources) text(name string) ([]byte, diag.List) {
	if text, written := s.unsavedText(name); written {
		return text, nil
	}
	return readLimited(name, s.open(name))
}

func (s *sources) unsavedText(name string) ([]byte, bool) {
	if len(s.unsaved) == 0 {
		return nil, false
	}
	path, err := filepath.Abs(s.open(name))
	return s.unsaved[path], err == nil && s.unsaved[path] != nil
}

// newIn lists the files of a folder that an editor has not written yet at all.
func (s *sources) newIn(folder string, known []string) []string {
	var names []string
	for _, path := range slices.Sorted(maps.Keys(s.unsaved)) {
		name := filepath.Join(folder, filepath.Base(path))
		if _, there := s.unsavedText(name); there && filepath.Ext(name) == ".hcl" && !slices.Contains(known, name) {
			names = append(names, name)
		}
	}
	return names
}

// readLimited reads a text file of a bearable size. It returns nil when it could not.
func readLimited(name, path string) ([]byte, diag.List) {
	place := diag.Range{Filename: name, Start: hcl.InitialPos, End: hcl.InitialPos}
	info, err := os.Stat(path)
	if err == nil && !info.Mode().IsRegular() && info.Mode()&(fs.ModeNamedPipe|fs.ModeCharDevice) == 0 {
		return nil, diag.Error("File not read", fmt.Sprintf("%q is not a regular file.", name), place)
	}
	src, err := input.ReadFile(path, maxFileSize)
	if _, large := errors.AsType[*input.SizeError](err); large {
		return nil, diag.Error("File too large", fmt.Sprintf("%q is larger than %d KiB. "+
			"Split it into several files in one folder, or read large data with file().", name, maxFileSize>>10), place)
	}
	if err != nil {
		return nil, diag.Error("File not read", fmt.Sprintf("%q cannot be read: %v.", name, errors.Unwrap(err)), place)
	}
	return src, nil
}

// parse checks that a text can be parsed without harm and does so. The file is nil when it could not be; with syntax
// errors it is what could be understood.
func parse(src []byte, name string) (*hcl.File, diag.List) {
	src = Normalize(src)
	if diags := notText(src, name); diags != nil {
		return nil, diags
	}
	if diags := budget.CheckSource(src, name); diags != nil {
		return &hcl.File{Bytes: src, Body: hcl.EmptyBody()}, diags
	}
	file, diags := hclsyntax.ParseConfig(src, name, hcl.InitialPos)
	if body, ok := file.Body.(*hclsyntax.Body); ok && !diags.HasErrors() {
		prepareBody(body, src)
		return file, append(diags, budget.CheckKeys(body, src)...)
	}
	return file, explainSyntax(diags, src)
}

// CheckSyntax returns the syntax errors of a file, as loading it reports them.
func CheckSyntax(src []byte, name string) diag.List {
	_, diags := parse(src, name)
	return diags
}

// Normalize is a file as it is parsed, which is what the places of problems count in: in UTF-8, without a byte order mark, and
// with plain line ends. A heredoc would carry the carriage returns of a file written on Windows into scripts on nodes.
func Normalize(src []byte) []byte { return input.Normalize(src) }

// notText refuses what is no UTF-8 text with a word about what it seems to be.
func notText(src []byte, name string) diag.List {
	place := diag.Range{Filename: name, Start: hcl.InitialPos, End: hcl.InitialPos}
	if _, err := input.Decode(src); err != nil {
		return diag.Error("Not UTF-8", sentence(err.Error()), place)
	}
	at := bytes.IndexByte(src, 0)
	if at < 0 {
		return nil
	}
	line := 1 + bytes.Count(src[:at], []byte("\n"))
	place.Start = hcl.Pos{Line: line, Column: 1 + at - (bytes.LastIndexByte(src[:at], '\n') + 1), Byte: at}
	place.End = place.Start
	return diag.Error("Not a text file", "The file contains a NUL byte. Is it damaged, or is it the wrong file?", place)
}

// bodies are the files in order.
func (s *sources) bodies() []hcl.Body {
	var all []hcl.Body
	for _, name := range s.order {
		all = append(all, s.files[name].Body)
	}
	return all
}

// names lists the files in order.
func (s *sources) names() []string { return slices.Clone(s.order) }

// excerpt is a piece of a file on one line, shortened for a plan.
func (s *sources) excerpt(r hcl.Range) string {
	const longest = 72
	file := s.files[r.Filename]
	if file == nil || !r.CanSliceBytes(file.Bytes) {
		return ""
	}
	text := []rune(strings.Join(strings.Fields(string(r.SliceBytes(file.Bytes))), " "))
	if len(text) > longest {
		return string(text[:longest-1]) + "…"
	}
	return string(text)
}
