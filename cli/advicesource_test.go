package cli

import (
	"cmp"
	"errors"
	"go/ast"
	gobuild "go/build"
	"go/constant"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const ownPath = "github.com/pxrun/pxrun/"

// adviceText is one piece of advice in the Go source. What only a run knows stands as unknownPart.
type adviceText struct {
	text, place string
	owner       types.Object // the declaration that contains it
	isValue     bool         // package permit has built it
}

const unknownPart = "X"

// goSource is pxrun's own code with its types. Other packages are not read: advice does not pass through them.
type goSource struct {
	files    *token.FileSet
	info     *types.Info
	packages map[string]*types.Package
	parsed   []*ast.File

	uses   map[types.Object][]types.Object // by declaration
	specs  []ownedExpr                     // the names of modules
	inFile map[string]types.Object         // what declares a module in a file, for kinds, whose Spec has no name
	values map[types.Object][]ownedExpr    // all that is assigned to a variable, field or parameter, or that a function returns
}

type ownedExpr struct {
	ast.Expr
	owner types.Object
}

func readGoSource(t *testing.T) *goSource {
	t.Helper()
	s := &goSource{
		files: token.NewFileSet(), packages: map[string]*types.Package{}, inFile: map[string]types.Object{},
		uses: map[types.Object][]types.Object{}, values: map[types.Object][]ownedExpr{},
		info: &types.Info{
			Types: map[ast.Expr]types.TypeAndValue{}, Defs: map[*ast.Ident]types.Object{}, Uses: map[*ast.Ident]types.Object{},
		},
	}
	for _, root := range []string{"cli", "modules"} {
		_, err := s.Import(ownPath + root)
		require.NoError(t, err)
	}
	for _, file := range s.parsed {
		for _, decl := range file.Decls {
			switch d := decl.(type) {
			case *ast.FuncDecl:
				s.index(s.object(d.Name), d)
			case *ast.GenDecl:
				for _, spec := range d.Specs {
					if v, ok := spec.(*ast.ValueSpec); ok {
						s.index(s.object(v.Names[0]), v)
					}
				}
			}
		}
	}
	return s
}

// Import implements types.Importer.
func (s *goSource) Import(path string) (*types.Package, error) {
	dir, own := strings.CutPrefix(path, ownPath)
	if !own || strings.HasPrefix(dir, "lab") {
		return nil, errors.ErrUnsupported
	}
	if p, ok := s.packages[path]; ok {
		return p, nil
	}
	found, err := gobuild.ImportDir(filepath.Join("..", dir), 0)
	if err != nil {
		return nil, err
	}
	var files []*ast.File
	for _, name := range found.GoFiles {
		file, err := parser.ParseFile(s.files, filepath.Join(found.Dir, name), nil, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		files = append(files, file)
	}
	s.parsed = append(s.parsed, files...)
	config := types.Config{Importer: s, Error: func(error) {}} // every use of another package is an error
	s.packages[path], _ = config.Check(path, s.files, files, s.info)
	return s.packages[path], nil
}

// object is what an expression names, calls or indexes; nil if nothing.
func (s *goSource) object(e ast.Expr) types.Object {
	switch e := e.(type) {
	case *ast.Ident:
		return s.info.ObjectOf(e)
	case *ast.SelectorExpr:
		return s.object(e.Sel)
	case *ast.CallExpr:
		return s.object(e.Fun)
	case *ast.IndexExpr:
		return s.object(e.X)
	}
	return nil
}

func (s *goSource) index(owner types.Object, decl ast.Node) {
	assign := func(to types.Object, e ast.Expr) {
		if to != nil {
			s.values[to] = append(s.values[to], ownedExpr{e, owner})
		}
	}
	var permissionEnd token.Pos
	ast.Inspect(decl, func(n ast.Node) bool {
		if call, ok := n.(*ast.CallExpr); ok && call.Pos() >= permissionEnd && s.permitStep(call) != "" {
			assign(anyPermission, call)
			permissionEnd = call.End()
		}
		switch n := n.(type) {
		case *ast.Ident:
			s.uses[owner] = append(s.uses[owner], s.info.Uses[n])
		case *ast.SelectorExpr:
			if owner != nil && s.info.Uses[n.Sel] == nil && !n.Sel.IsExported() {
				s.uses[owner] = append(s.uses[owner], onlyMethod(owner.Pkg(), n.Sel.Name))
			}
		case *ast.AssignStmt:
			for i := range min(len(n.Lhs), len(n.Rhs)) {
				assign(s.object(n.Lhs[i]), n.Rhs[i])
			}
		case *ast.ValueSpec:
			for i := range min(len(n.Names), len(n.Values)) {
				assign(s.object(n.Names[i]), n.Values[i])
			}
		case *ast.ReturnStmt:
			if len(n.Results) == 1 {
				assign(owner, n.Results[0])
			}
		case *ast.CallExpr:
			if f, ok := s.info.TypeOf(n.Fun).(*types.Signature); ok {
				for i := range min(f.Params().Len(), len(n.Args)) {
					assign(f.Params().At(i), n.Args[i])
				}
			}
		case *ast.CompositeLit:
			s.indexLiteral(owner, n, assign)
		}
		return true
	})
}

// onlyMethod finds a method by its name, if no other member in the package has that. A value that has passed through
// the standard library has no type to ask.
func onlyMethod(p *types.Package, name string) (only types.Object) {
	for _, declared := range p.Scope().Names() {
		member, _, _ := types.LookupFieldOrMethod(p.Scope().Lookup(declared).Type(), true, p, name)
		if member != nil && only != nil && member != only {
			return nil
		}
		only = cmp.Or(only, member)
	}
	return only
}

func (s *goSource) indexLiteral(owner types.Object, n *ast.CompositeLit, assign func(types.Object, ast.Expr)) {
	typ := s.info.TypeOf(n)
	if typ == nil {
		return
	}
	if pointer, ok := typ.(*types.Pointer); ok { // an element of module.Refusals
		typ = pointer.Elem()
	}
	fields, ok := typ.Underlying().(*types.Struct)
	if !ok {
		return
	}
	for i, e := range n.Elts {
		field := types.Object(fields.Field(i))
		if pair, ok := e.(*ast.KeyValueExpr); ok {
			field, e = s.object(pair.Key), pair.Value
		}
		assign(field, e)
		if typ.String() == ownPath+"engine/module.Spec" && field.Name() == "Name" {
			s.specs = append(s.specs, ownedExpr{e, owner})
		}
		if typ.String() == ownPath+"engine/module.Spec" && field.Name() == "Doc" {
			s.inFile[filepath.Base(s.files.File(e.Pos()).Name())] = owner
		}
	}
}

var formatVerb = regexp.MustCompile(`%(\[\d\])?[\d.]*[a-z]`)

// text is the string that an expression gives. Parts that are not constant are passed to unknown.
func (s *goSource) text(e ast.Expr, unknown func(ast.Expr)) string {
	if v := s.info.Types[e].Value; v != nil && v.Kind() == constant.String {
		return constant.StringVal(v)
	}
	switch e := e.(type) {
	case *ast.BasicLit: // has no type in a call of another package
		if e.Kind == token.STRING {
			return constant.StringVal(constant.MakeFromLiteral(e.Value, e.Kind, 0))
		}
	case *ast.BinaryExpr:
		return s.text(e.X, unknown) + s.text(e.Y, unknown)
	case *ast.CallExpr:
		if types.ExprString(e.Fun) == "fmt.Sprintf" {
			return s.formatted(e.Args, unknown)
		}
		if s.permitStep(e) != "" {
			return s.permission(e, unknown)
		}
	}
	if c, ok := s.object(e).(*types.Const); ok && c.Val().Kind() == constant.String {
		return constant.StringVal(c.Val())
	}
	unknown(e)
	return unknownPart
}

// anyPermission stands for wherever a permit.Permission goes: each is advice.
var anyPermission = types.NewVar(token.NoPos, nil, "override", nil)

// permitStep is the function or method of the package permit by which a call makes a permission, or "".
func (s *goSource) permitStep(call *ast.CallExpr) string {
	callee, ok := call.Fun.(*ast.SelectorExpr)
	if !ok {
		return ""
	}
	switch name := callee.Sel.Name; name {
	case "Set", "List", "Map", "Attribute", "Text":
		if types.ExprString(callee.X) == "permit" {
			return name
		}
	case "After", "Then":
		if inner, ok := callee.X.(*ast.CallExpr); ok && s.permitStep(inner) != "" {
			return name
		}
	}
	return ""
}

// permission is the text of a call for which permitStep holds.
func (s *goSource) permission(call *ast.CallExpr, unknown func(ast.Expr)) string {
	value := func(i int) string {
		given := call.Args[i]
		if types.ExprString(given) == "true" || types.ExprString(given) == "false" {
			return types.ExprString(given)
		}
		if typ := s.info.TypeOf(given); typ != nil && strings.Contains(typ.String(), "int") {
			return unknownPart
		}
		return `"` + s.text(given, func(ast.Expr) {}) + `"`
	}
	first, receiver := s.text(call.Args[0], unknown), call.Fun.(*ast.SelectorExpr).X
	switch s.permitStep(call) {
	case "Set":
		return first + " = " + value(1)
	case "List":
		return first + " = [" + value(1) + "]"
	case "Map":
		return first + " = { " + value(1) + " = " + value(2) + " }"
	case "After":
		return first + s.text(receiver, unknown)
	case "Then":
		return s.text(receiver, unknown) + first
	}
	return first
}

func (s *goSource) formatted(args []ast.Expr, unknown func(ast.Expr)) string {
	return formatVerb.ReplaceAllStringFunc(s.text(args[0], unknown), func(verb string) string {
		part := unknownPart
		if len(args) > 1 {
			args = args[1:]
			part = s.text(args[0], unknown)
		}
		if strings.HasSuffix(verb, "q") {
			return `"` + part + `"`
		}
		return part
	})
}

// notAdvice are fields that say what was found, or which override was used. They share formatters and names with advice.
var notAdvice = []struct{ pkg, typ, field string }{
	{"engine/module", "Refusal", "Gate"},
	{"engine/module", "Refusal", "Saw"},
	{"engine/module", "Refusal", "Want"},
	{"engine/module", "Reading", "Gate"},
	{"engine/module", "Reading", "Saw"},
	{"engine/module", "Reading", "Override"},
	{"internal/plan/checks", "Excuse", "Text"},
	{"internal/pve/infra", "Harm", "Saw"},
}

// advice finds all text that reaches a field, variable, parameter or function whose name matches.
func (s *goSource) advice(names *regexp.Regexp) []adviceText {
	var all []adviceText
	seen := map[types.Object]bool{nil: true}
	for _, at := range notAdvice {
		field, _, _ := types.LookupFieldOrMethod(s.packages[ownPath+at.pkg].Scope().Lookup(at.typ).Type(), true, nil, at.field)
		seen[field] = true
	}
	var follow func(types.Object)
	var read func(ownedExpr)
	read = func(e ownedExpr) {
		text := s.text(e.Expr, func(part ast.Expr) {
			var inner []ast.Expr
			switch part := part.(type) {
			case *ast.CallExpr:
				if slices.Contains([]string{"cmp.Or", "strings.TrimPrefix", "strings.TrimSuffix"}, types.ExprString(part.Fun)) {
					inner = part.Args
				}
			case *ast.CompositeLit:
				if _, ok := part.Type.(*ast.MapType); ok {
					inner = part.Elts
				}
			case *ast.KeyValueExpr:
				inner = []ast.Expr{part.Value}
			}
			// Other parts of a text are mostly names of nodes and guests.
			if o := s.object(part); part == e.Expr || o != nil && o.Pkg() != nil && o.Parent() == o.Pkg().Scope() {
				follow(o)
				for _, x := range inner {
					read(ownedExpr{x, e.owner})
				}
			}
		})
		if strings.Contains(text, " ") && !strings.Contains(text, "\n") { // neither a name nor a script
			call, isCall := e.Expr.(*ast.CallExpr)
			isValue := isCall && s.permitStep(call) != ""
			all = append(all, adviceText{text, strings.TrimPrefix(s.files.Position(e.Pos()).String(), "../"), e.owner, isValue})
		}
	}
	follow = func(o types.Object) {
		if !seen[o] {
			seen[o] = true
			for _, e := range s.values[o] {
				read(e)
			}
		}
	}
	for o := range s.values {
		if names.MatchString(o.Name()) {
			follow(o)
		}
	}
	slices.SortFunc(all, func(a, b adviceText) int { return strings.Compare(a.place, b.place) })
	return all
}

// dropsAdvice is the method that runs the checks of a migration for a failover, and returns what they saw without their advice.
const dropsAdvice = "StartObstacle"

// reach is every declaration whose advice a module can show.
func (s *goSource) reach(module string) map[types.Object]bool {
	seen := map[types.Object]bool{}
	var visit func(types.Object)
	visit = func(o types.Object) {
		if f, ok := o.(*types.Func); ok {
			o = f.Origin()
		}
		if o != nil && !seen[o] && o.Name() != dropsAdvice {
			seen[o] = true
			for _, used := range s.uses[o] {
				visit(used)
			}
		}
	}
	for _, spec := range s.specs {
		if spec.owner.Pkg() == s.packages[ownPath+"engine"] { // it names a stand-in after the runbook
			continue
		}
		// A function that makes several modules gets the name as a parameter.
		for _, name := range append([]ownedExpr{spec}, s.values[s.object(spec.Expr)]...) {
			if s.text(name.Expr, func(ast.Expr) {}) == module {
				visit(name.owner)
			}
		}
	}
	if len(seen) == 0 {
		visit(s.inFile[module+".go"])
	}
	return seen
}
