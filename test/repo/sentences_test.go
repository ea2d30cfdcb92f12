package repo

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// sentenceReaders are the files that may search a sentence, each with its reason. There are at most five.
var sentenceReaders = map[string]string{
	"internal/plan/prose/prose.go":      "remedies, third-party modules and old records have only text",
	"internal/plan/depends/depends.go":  "it guesses which problems of a refused plan to show first",
	"internal/base/diag/kinds.go":       "HCL's diagnostics have no codes",
	"internal/app/report/repeats.go":    "it leaves out words that a report has just said",
	"internal/app/schedule/rejected.go": "boards store a rejection as the start of a reason",
}

// sentenceNames are the fields and parameters, in upper or lower case, that hold text for people.
var sentenceNames = []string{"summary", "saw", "fix", "override", "reason"}

var (
	// searchFunction matches the functions of the standard library that look into their first argument.
	searchFunction = regexp.MustCompile(`^((strings|bytes)\.(Contains|Has|Cut|Index|LastIndex|Split|Fields|Count|` +
		`Equal|Replace|TrimPrefix|TrimSuffix)|fmt\.Sscan)`)
	// searchMethod matches the methods of regular expressions and replacers.
	searchMethod = regexp.MustCompile(`^(Match(String)?|Find(All)?(String)?(Submatch)?(Index)?|Replace(All\w*)?|Split)$`)
	// textFunction matches the functions whose result still has the words of their arguments.
	textFunction = regexp.MustCompile(`^((strings|bytes)\.(To|Trim|Cut|Split|Lines|Join|Fields|Replace)|fmt\.Sprint|` +
		`cmp\.Or$|string$|\[\]byte$)`)
)

// sentences knows which variables of one file hold a sentence. It sees syntax only, and so goes by names.
type sentences map[any]bool

func isSentenceName(name *ast.Ident) bool {
	return slices.Contains(sentenceNames, strings.ToLower(name.Name))
}

// in reports whether the value of an expression has the words of a sentence.
func (s sentences) in(e ast.Expr) bool {
	switch e := ast.Unparen(e).(type) {
	case *ast.Ident:
		return e.Obj != nil && s[e.Obj]
	case *ast.SelectorExpr:
		return isSentenceName(e.Sel)
	case *ast.SliceExpr:
		return s.in(e.X)
	case *ast.IndexExpr:
		return s.in(e.X)
	case *ast.BinaryExpr:
		return e.Op == token.ADD && (s.in(e.X) || s.in(e.Y))
	case *ast.CompositeLit:
		_, isList := e.Type.(*ast.ArrayType)
		return isList && slices.ContainsFunc(e.Elts, s.in)
	case *ast.CallExpr:
		return textFunction.MatchString(types.ExprString(e.Fun)) && slices.ContainsFunc(e.Args, s.in)
	}
	return false
}

// follow notes the variables that a node gives a sentence.
func (s sentences) follow(n ast.Node) {
	assign := func(to, from ast.Expr) {
		if name, ok := to.(*ast.Ident); ok && s.in(from) {
			s[name.Obj] = true
		}
	}
	switch n := n.(type) {
	case *ast.FuncType:
		for _, parameter := range n.Params.List {
			for _, name := range parameter.Names {
				s[name.Obj] = isSentenceName(name)
			}
		}
	case *ast.AssignStmt:
		for i, to := range n.Lhs {
			assign(to, n.Rhs[min(i, len(n.Rhs)-1)])
		}
	case *ast.ValueSpec:
		for i, from := range n.Values {
			assign(n.Names[i], from)
		}
	case *ast.RangeStmt:
		assign(n.Key, n.X)
		assign(n.Value, n.X)
	}
}

// literalText is the value of a string or character literal, and "" for any other expression.
func literalText(e ast.Expr) string {
	literal, ok := ast.Unparen(e).(*ast.BasicLit)
	if !ok {
		return ""
	}
	text, _ := strconv.Unquote(literal.Value)
	return text
}

func isText(e ast.Expr) bool { return literalText(e) != "" }

// laysOut reports whether a call only deals with line breaks or the full stop, whatever the words are.
func laysOut(call *ast.CallExpr) bool {
	if len(call.Args) < 2 || !isText(call.Args[1]) {
		return false
	}
	sought := literalText(call.Args[1])
	dropsFullStop := types.ExprString(call.Fun) == "strings.TrimSuffix" && sought == "."
	return dropsFullStop || strings.Trim(sought, "\r\n") == ""
}

// searchedBy reports whether a node depends on the words of a sentence.
func (s sentences) searchedBy(n ast.Node) bool {
	switch n := n.(type) {
	case *ast.BinaryExpr:
		sides := []ast.Expr{n.X, n.Y}
		compares := n.Op == token.EQL || n.Op == token.NEQ
		return compares && slices.ContainsFunc(sides, isText) && slices.ContainsFunc(sides, s.in)
	case *ast.SwitchStmt:
		return s.in(n.Tag) && slices.ContainsFunc(n.Body.List, func(clause ast.Stmt) bool {
			return slices.ContainsFunc(clause.(*ast.CaseClause).List, isText)
		})
	case *ast.CallExpr:
		callee, ok := n.Fun.(*ast.SelectorExpr)
		if !ok || !slices.ContainsFunc(n.Args, s.in) {
			return false
		}
		if searchFunction.MatchString(types.ExprString(callee)) {
			return s.in(n.Args[0]) && !laysOut(n)
		}
		if list, ok := n.Args[0].(*ast.CompositeLit); ok && types.ExprString(callee) == "slices.Contains" {
			return slices.ContainsFunc(list.Elts, isText)
		}
		return searchMethod.MatchString(callee.Sel.Name)
	}
	return false
}

// searches returns the places at which a file searches a sentence. With a nil source it reads the file.
func searches(t *testing.T, path string, source any) (places []string) {
	t.Helper()
	files := token.NewFileSet()
	file, err := parser.ParseFile(files, path, source, 0)
	require.NoError(t, err)
	known := sentences{}
	var rejoined ast.Node // words that are only put on one line
	ast.Inspect(file, func(n ast.Node) bool {
		known.follow(n)
		if call, ok := n.(*ast.CallExpr); ok && types.ExprString(call.Fun) == "strings.Join" {
			rejoined = call.Args[0]
		}
		if n != rejoined && known.searchedBy(n) {
			places = append(places, fmt.Sprintf("%s:%d", path, files.Position(n.Pos()).Line))
		}
		return true
	})
	return slices.Compact(places)
}

func TestNoDecisionReadsASentence(t *testing.T) {
	require.LessOrEqual(t, len(sentenceReaders), 5)
	for path := range sentenceReaders {
		require.NotEmpty(t, searches(t, path, nil), "take %s off the list", path)
	}
	notPxrun := []string{".git", "bench", "internal/testkit", "lab", "test", "tools"}
	var places []string
	require.NoError(t, filepath.WalkDir(".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if entry.IsDir() && (slices.Contains(notPxrun, path) || entry.Name() == "testdata") {
			return fs.SkipDir
		}
		isSource := strings.HasSuffix(path, ".go") && !strings.HasSuffix(path, "_test.go")
		if isSource && sentenceReaders[path] == "" {
			places = append(places, searches(t, path, nil)...)
		}
		return nil
	}))
	if len(places) > 0 {
		t.Errorf("these lines depend on the wording of a sentence; pass a typed value beside it:\n%s",
			strings.Join(places, "\n"))
	}
}

func TestSearchesOfSentencesAreFound(t *testing.T) {
	for code, found := range map[string]bool{
		`_ = strings.Contains(r.Saw, "does not run")`:                          true,
		`verb, _, _ := strings.Cut(changes[0].Summary, " ")`:                   true,
		`_ = strings.Fields(c.Summary)[0]`:                                     true,
		`_ = strings.HasPrefix(o.Reason, rejectedBy)`:                          true,
		`_ = strings.ReplaceAll(r.Override, "shutdown", "leave")`:              true,
		`_ = strings.TrimPrefix(p.fix, "it ")`:                                 true,
		`_ = strings.Contains(saw, "full")`:                                    true,
		`_ = bytes.Contains([]byte(r.Saw), word)`:                              true,
		`_ = strings.Contains(strings.ToLower(r.Gate+r.Saw), "full")`:          true,
		`text := r.Saw; same := text; _ = strings.Index(same, "full")`:         true,
		`var text = cmp.Or(r.Saw, r.Gate); _ = text[:2] == "it"`:               true,
		`_, rest, _ := strings.Cut(r.Saw, "\n"); _ = rest == "full"`:           true,
		`for _, text := range []string{r.Fix} { _ = word.MatchString(text) }`:  true,
		`_ = word.Compiled().FindAllStringSubmatchIndex(r.Override, -1)`:       true,
		`_, _ = regexp.MatchString("^it", r.Saw)`:                              true,
		`_ = replacer.Replace(r.Fix)`:                                          true,
		`fmt.Sscanf(r.Saw, "vm %d", &id)`:                                      true,
		`_ = "reboot" != c.Summary`:                                            true,
		`switch c.Summary { case "reboot": }`:                                  true,
		`_ = slices.Contains([]string{"reboot"}, c.Summary)`:                   true,
		`_ = r.Override == ""`:                                                 false,
		`_ = r.Saw == other.Saw`:                                               false,
		`first, _, _ := strings.Cut(r.Saw, "\n")`:                              false,
		`_ = strings.TrimSuffix(r.Saw, ".")`:                                   false,
		`_ = strings.Join(strings.Fields(r.Saw), " ")`:                         false,
		`_ = strings.Contains(result.Stderr, "EBUSY")`:                         false,
		`_, reason, _ := strings.Cut(output, ": "); _ = reason == "no quorum"`: false,
		`{ text := r.Saw }; text := output; _ = text == "ok"`:                  false,
	} {
		places := searches(t, "x.go", "package x\nfunc f(saw, output string) { "+code+" }")
		require.Equal(t, found, len(places) > 0, code)
	}
}
