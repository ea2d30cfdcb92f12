package runbooks

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/pxrun/pxrun/internal/base/budget"
	"github.com/pxrun/pxrun/internal/base/input"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/plan/library"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/function"
)

// maxReadFile bounds what file() and templatefile() read: their text becomes a value, and values are copied. Larger
// files are sent by the module file, which streams.
const maxReadFile = 4 << 20

// filesSeen remembers digests of what functions read, for the digest of a document. Safe for concurrent use.
type filesSeen struct {
	mu   sync.Mutex
	sums map[string][sha256.Size]byte
	// withVariables are the scripts that may ask for variables of the site.
	withVariables []string
	// also is told of each addition; it may be nil.
	also func(name string, text []byte)
	// jinja checks the files that are read as templates.
	jinja jinjaCheck
}

var callOfVar = lazy.Compile(`(^|[^\w/"'])var\s*[("',]`)

func (s *filesSeen) add(path string, text []byte) {
	if s == nil {
		return
	}
	if s.also != nil {
		s.also(path, text)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.sums == nil {
		s.sums = map[string][sha256.Size]byte{}
	}
	s.sums[path] = sha256.Sum256(text)
	if input.HasSuffix(path, ".lua") && callOfVar.MatchString(string(text)) {
		s.withVariables = lists.AppendNew(s.withVariables, path)
	}
}

// addAll takes in a record that nobody adds to meanwhile.
func (s *filesSeen) addAll(other *filesSeen) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.sums == nil {
		s.sums = map[string][sha256.Size]byte{}
	}
	maps.Copy(s.sums, other.sums)
	s.withVariables = lists.AppendNew(s.withVariables, other.withVariables...)
}

func (s *filesSeen) readsVariables(path string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Contains(s.withVariables, path)
}

func (s *filesSeen) snapshot() map[string][sha256.Size]byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.sums)
}

// fileReader makes the functions about local files for the expressions of one folder.
type fileReader struct {
	dir, home string
	seen      *filesSeen
	library   *library.Library // nil for the site
	secrets   *secret.Redactor // learns the texts of private files; may be nil
}

func pathFunc(do func(string) string) function.Function {
	return stringFunc(cty.String, []string{"path"}, func(a []string) (cty.Value, error) { return cty.StringVal(do(a[0])), nil })
}

func baseName(p string) string { return filepath.ToSlash(filepath.Base(p)) }
func dirName(p string) string  { return filepath.ToSlash(filepath.Dir(p)) }

// expand puts the home directory in place of a leading ~.
func (r fileReader) expand(p string) string { return expandHome(p, r.home) }

func expandHome(p, home string) string {
	if home != "" && (p == "~" || strings.HasPrefix(p, "~/")) {
		return filepath.Join(home, p[1:])
	}
	return p
}

func (r fileReader) locate(p string) string {
	p = r.expand(p)
	if filepath.IsAbs(p) {
		return filepath.Clean(p)
	}
	return filepath.Join(r.dir, p)
}

func (r fileReader) absolute(p string) string {
	abs, err := filepath.Abs(r.locate(p))
	if err != nil {
		return r.locate(p)
	}
	return filepath.ToSlash(abs)
}

func (r fileReader) read(p string, decode func([]byte) ([]byte, error)) (string, error) {
	name := r.locate(p)
	if err := r.library.CheckPath(name); err != nil {
		return "", err
	}
	text, err := readText(name)
	if err != nil {
		return "", err
	}
	r.seen.add(name, text)
	if text, err = decode(text); err != nil {
		return "", fmt.Errorf("%q: %w. To copy a file unchanged, use the \"source\" argument in a file task", name, err)
	}
	r.notePrivate(name, string(text))
	return string(text), nil
}

func (r fileReader) notePrivate(name, text string) {
	if r.secrets != nil && secret.IsPrivateFile(name, r.dir+"/") {
		r.secrets.AddPrivateFile(name, text)
	}
}

func readText(name string) ([]byte, error) {
	info, err := os.Stat(name)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, fmt.Errorf("there is no file %q; paths are relative to the folder of the HCL file", name)
	case err != nil:
		return nil, err
	case !info.Mode().IsRegular():
		return nil, fmt.Errorf("%q is not a regular file", name)
	}
	raw, err := input.ReadFile(name, maxReadFile)
	if _, large := errors.AsType[*input.SizeError](err); large {
		return nil, fmt.Errorf("%q is larger than %d MiB; use the file module, which can copy larger files", name, maxReadFile>>20)
	}
	return raw, err
}

func (r fileReader) fileFunc() function.Function { return r.readFunc(input.Content) }

// bytesFunc makes a text of a file that need not be one.
func (r fileReader) bytesFunc(encode func([]byte) string) function.Function {
	return r.readFunc(func(data []byte) ([]byte, error) { return []byte(encode(data)), nil })
}

func (r fileReader) readFunc(decode func([]byte) ([]byte, error)) function.Function {
	return stringFunc(cty.String, []string{"path"}, func(a []string) (cty.Value, error) {
		text, err := r.read(a[0], decode)
		if err != nil {
			return cty.NilVal, function.NewArgError(0, err)
		}
		return cty.StringVal(text), nil
	})
}

func (r fileReader) existsFunc() function.Function {
	return stringFunc(cty.Bool, []string{"path"}, func(a []string) (cty.Value, error) {
		if err := r.library.CheckPath(r.locate(a[0])); err != nil {
			return cty.NilVal, function.NewArgError(0, err)
		}
		info, err := os.Stat(r.locate(a[0]))
		switch {
		case errors.Is(err, fs.ErrNotExist):
			return cty.False, nil
		case err != nil:
			return cty.NilVal, function.NewArgError(0, err)
		case !info.Mode().IsRegular():
			return cty.NilVal, function.NewArgErrorf(0, "%q is not a regular file", a[0])
		}
		if r.seen != nil && r.seen.also != nil { // not add, which would change the digests of older plans
			r.seen.also(r.locate(a[0])+" (fileexists)", nil)
		}
		return cty.True, nil
	})
}

// templateFunc reads a file and evaluates it as a template over the attributes of its second argument.
func (r fileReader) templateFunc(b *budget.Budget, functions func() map[string]function.Function) function.Function {
	functions = sync.OnceValue(functions)
	render := func(args []cty.Value) (cty.Value, error) {
		path := args[0].AsString()
		vars, marks := args[1].Unmark()
		text, err := r.read(path, input.Template)
		if err != nil {
			return cty.NilVal, function.NewArgError(0, err)
		}
		if r.seen != nil {
			r.seen.jinja.checkFile(r.locate(path))
		}
		ctx := &hcl.EvalContext{Variables: map[string]cty.Value{}, Functions: functions()}
		if t := vars.Type(); !t.IsObjectType() && !t.IsMapType() {
			return cty.NilVal, function.NewArgErrorf(1, "an object with the values for the template is required")
		}
		for name, v := range vars.AsValueMap() {
			if !hclsyntax.ValidIdentifier(name) {
				return cty.NilVal, function.NewArgErrorf(1, "%q is not a valid name for a template variable", name)
			}
			ctx.Variables[name] = v.WithMarks(marks)
		}
		return renderTemplate(b, []byte(text), filepath.Base(path), ctx)
	}
	return function.New(&function.Spec{
		Params: []function.Parameter{stringParam("path"), {Name: "vars", Type: cty.DynamicPseudoType, AllowDynamicType: true, AllowMarked: true}},
		Type:   function.StaticReturnType(cty.String),
		Impl: func(args []cty.Value, _ cty.Type) (cty.Value, error) {
			v, err := render(args)
			if err == nil && secret.Is(args[1]) {
				v = v.Mark(secret.Mark)
			} else if err == nil && v.IsKnown() && !v.IsMarked() {
				r.notePrivate(r.locate(args[0].AsString()), v.AsString())
			}
			return v, err
		},
	})
}

func renderTemplate(b *budget.Budget, text []byte, name string, ctx *hcl.EvalContext) (cty.Value, error) {
	if diags := budget.CheckTemplate(text, name); diags != nil {
		return cty.NilVal, errors.New(diags[0].Detail)
	}
	expr, diags := hclsyntax.ParseTemplate(text, name, hcl.InitialPos)
	if diags.HasErrors() {
		return cty.NilVal, templateError(diags)
	}
	for _, t := range expr.Variables() {
		if _, ok := ctx.Variables[t.RootName()]; !ok {
			known := slices.Sorted(maps.Keys(ctx.Variables))
			return cty.NilVal, fmt.Errorf("%s: the template uses %q, which is not one of the template's variables %v", place(t.SourceRange()), t.RootName(), known)
		}
	}
	v, diags := b.Evaluate(expr, ctx)
	if diags.HasErrors() {
		return cty.NilVal, templateError(diags)
	}
	plain, marks := v.Unmark()
	switch {
	case plain.IsNull():
		return cty.NilVal, fmt.Errorf("%s: the template produces null", name)
	case !plain.IsKnown():
		return cty.UnknownVal(cty.String).WithMarks(marks), nil
	case plain.Type() != cty.String:
		if secret.Is(v) {
			return cty.NilVal, fmt.Errorf("%s: the template does not produce a string", name)
		}
		return cty.NilVal, fmt.Errorf("%s: the template produces a %s, not a string", name, plain.Type().FriendlyName())
	}
	return v, nil
}

func templateError(diags hcl.Diagnostics) error {
	d := diags.Errs()[0].(*hcl.Diagnostic) //nolint:errorlint // Errs returns nothing else
	return fmt.Errorf("%s: %s: %s", place(*d.Subject), d.Summary, d.Detail)
}
