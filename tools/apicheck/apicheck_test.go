package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOnlyChangesThatOthersCanSeeCount(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{
		"go.mod": "module example.org/m\ngo 1.26\n",
		"api/api.go": `package api
			import ("errors"; "example.org/m/internal/in")
			type Alias = in.Aliased
			type T struct{ hidden in.Hidden; embedded }
			type embedded struct{ Field map[string][]*in.Promoted }
			func F(func(in.Param)) error { _ = in.InBody{}; return errors.New("") }`,
		"internal/in/in.go": `package in
			type (Aliased struct{}; Hidden struct{}; Promoted struct{}; InBody struct{}; Argument int; Box[T any] struct{})
			type Param interface{ Get() Box[Argument] }
			type Result int
			func (*Aliased) M() Result { return 0 }`,
	} {
		require.NoError(t, os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o700))
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	libraries, err := librariesOf(t.Context(), dir)
	require.NoError(t, err)
	then, err := load(dir, "example.org/m", libraries)
	require.NoError(t, err)
	exposed := exposedTypes(then)

	require.NoError(t, os.WriteFile(filepath.Join(dir, "api/new.go"), []byte("package api; func New() {}"), 0o600))
	now, err := load(dir, "example.org/m", libraries)
	require.NoError(t, err)
	require.Empty(t, breaks(then, now))
	require.Equal(t, []string{"./api.New: added"}, additions(then, now))
	require.Equal(t, []string{"./api.New: removed"}, breaks(now, then))

	for line, counts := range map[string]bool{
		"./api.F: removed":                           true,
		"./internal/in.(*Aliased).M: removed":        true,
		"./internal/in.Result: removed":              true,
		"./internal/in.Promoted.X: removed":          true,
		"./internal/in.Param.Set: added":             true,
		"./internal/in.Box[T].X: removed":            true,
		"./internal/in.Argument: removed":            true,
		"package example.org/m/api: removed":         true,
		"a line of another form":                     true,
		"./internal/in.Hidden.X: removed":            false,
		"./internal/in.InBody: removed":              false,
		"package example.org/m/internal/in: removed": false,
	} {
		require.Equal(t, counts, len(visible([]string{line}, "example.org/m", exposed)) == 1, line)
	}
}

func TestAChangeIsAcceptedOnlyAsItIsListed(t *testing.T) {
	all, err := parseReleases("# a comment\nrelease a\n  ./a.F: removed\n\nrelease b\n  ./a.G: added\n")
	require.NoError(t, err)
	require.Empty(t, all[0].judge([]string{"./a.F: removed"}))
	require.Equal(t, []string{"./a.F: removed", "listed, but no longer true: ./a.G: added"},
		all[1].judge([]string{"./a.F: removed"}))
	for _, text := range []string{"", "./a.F: removed\nrelease a"} {
		_, err = parseReleases(text)
		require.Error(t, err)
	}
}

func TestAMissingReleaseSaysHowToGetIt(t *testing.T) {
	err := extract(t.Context(), strings.Repeat("0", 40), filepath.Join(t.TempDir(), "tree"))
	require.ErrorContains(t, err, "git fetch --unshallow")
}
