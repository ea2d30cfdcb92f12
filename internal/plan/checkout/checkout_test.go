package checkout

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/stretchr/testify/require"
)

func folder(t *testing.T, files ...string) string {
	t.Helper()
	dir := t.TempDir()
	for _, name := range files {
		require.NoError(t, os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o700))
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(dir), 0o600))
	}
	return dir
}

func mask(text string) string { return strings.ReplaceAll(text, "hunter2", "***") }

func TestDifferences(t *testing.T) {
	type read = func(*Reads)
	file := func(path, text string) read { return func(r *Reads) { r.File(path, []byte(text)) } }
	value := func(kind Kind, text string) read { return func(r *Reads) { r.Value("v", kind, []byte(text)) } }
	nothing := func(*Reads) {}
	for name, row := range map[string]struct {
		planned, now read
		want         string
	}{
		"moved":           {file("/a/site/x", "1"), file("/ci/b/site/x", "1"), ""},
		"beside the site": {file("/a/lua/x", "1"), file("/ci/b/lua/x", "1"), ""},
		"absolute":        {file("/etc/x", "1"), file("/etc/x", "1"), ""},
		"at home":         {file("/root/x", "1"), file("/home/ci/x", "1"), ""},
		"edited":          {file("/a/site/x", "1"), file("/ci/b/site/x", "2"), "x has changed"},
		"with a secret":   {file("/a/site/x", "hunter2"), file("/ci/b/site/x", "hunter2 "), "x has changed"},
		"added":           {nothing, file("/ci/b/site/x", "1"), "x was not read for the plan"},
		"removed":         {file("/a/site/x", "1"), nothing, "x was read for the plan but is no longer used"},
		"other value":     {value(Public, "1"), value(Public, "2"), "v has a different value"},
		"own path":        {value(Private, "/a/files"), value(Private, "/ci/b/files"), ""},
		"alike by chance": {value(Public, "/a/data"), value(Public, "/a/data"), ""},
		"new value":       {nothing, value(Private, "1"), "v was not set for the plan"},
		"unneeded secret": {value(Secret, "1"), nothing, ""},
	} {
		t.Run(name, func(t *testing.T) {
			planned, now := Of(Collect(t.Context())), Of(Collect(t.Context()))
			row.planned(planned)
			row.now(now)
			m := planned.Manifest(Place{"/a/site", "/a", "/root"}, mask)
			got := m.Differences(now, Place{"/ci/b/site", "/", "/home/ci"}, false)
			require.Equal(t, row.want, strings.Join(got, "\n"))
		})
	}
}

func TestSecretsGetNoFastFingerprint(t *testing.T) {
	require.Equal(t, shortMethod, methodFor(input{kind: Secret, content: "x"}, mask))
	require.Equal(t, shortMethod, methodFor(input{kind: Public, content: "hunter2"}, mask))
	require.Equal(t, slowMethod, methodFor(input{kind: namedFile, content: "hunter2"}, mask))
}

func TestFilesOfTasksAreComparedUnlessTheyAreWritten(t *testing.T) {
	read := func(dir string) (*Reads, Place) {
		r := Of(Collect(t.Context()))
		r.Arguments(&struct {
			Source, Key schema.Path
			Token       schema.Path `local:"written"`
		}{schema.Path(dir + "/source"), schema.Path(dir + "/key"), schema.Path(dir + "/token")})
		return r, Place{Root: dir}
	}
	planned, was := read(folder(t, "source", "key", "token"))
	now, at := read(folder(t, "source"))
	want := []string{"key is missing or cannot be read", "source has changed"}
	require.Equal(t, want, planned.Manifest(was, mask).Differences(now, at, true))
}

func TestFind(t *testing.T) {
	top := folder(t, "a/prod/site.hcl", "b/prod/site.hcl", "renamed/prod/main.hcl", "unrelated/packer.hcl") + "/"
	m := Manifest{
		Place: Place{Root: top + "a/prod", Dir: top + "a"}, File: top + "a/out/p",
		Files: map[string]Entry{"site.hcl": {Sum: "x"}},
	}
	for _, row := range []struct{ dir, file, want string }{
		{"a", "b/out/p", "a/prod"},
		{"b", "a/out/p", "b/prod"},
		{"b/prod", "a/out/p", "b/prod"},
		{"renamed", "a/out/p", "renamed/prod"},
		{"unrelated", "b/out/p", "b/prod"},
		{"unrelated", "unrelated/p", "a/prod"},
	} {
		require.Equal(t, top+row.want, m.Find(top+row.dir, top+row.file), row)
	}
	m.PinOutsidePaths([]string{"../typed.vars", top + "a/prod.vars", "/etc/prod.vars"})
	require.Equal(t, []string{"/etc/prod.vars"}, m.Fixed)
}

func TestFindFromAnyFolderOfACheckout(t *testing.T) {
	top := folder(t, "a/.git", "a/pve/prod/site.hcl", "a/prod/site.hcl", "b/.git", "b/pve/prod/site.hcl", "c/pve/prod/site.hcl") + "/"
	m := Manifest{
		Place: Place{Root: top + "a/pve/prod", Dir: top + "a/pve/prod"}, File: top + "p",
		Files: map[string]Entry{"site.hcl": {Sum: "x"}},
	}
	for _, dir := range []string{"a", "a/docs", "b", "b/pve", "b/docs/deep", "c"} {
		require.Equal(t, top+dir[:1]+"/pve/prod", m.Find(top+dir, top+"p"), dir)
	}
	require.Equal(t, top+"b/pve/prod", m.Find(top+"elsewhere", top+"b/out/p"))
}

func TestANamedTreeIsComparedByItsContents(t *testing.T) {
	dir, moved := folder(t, "a/b"), t.TempDir()
	require.NoError(t, os.CopyFS(moved, os.DirFS(dir)))
	require.Equal(t, contentOf(dir), contentOf(moved))
	require.NotEqual(t, contentOf(dir), contentOf(folder(t, "a/b")))
}
