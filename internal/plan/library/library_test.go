package library_test

import (
	"encoding/pem"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/pxrun/pxrun/internal/base/git"
	"github.com/pxrun/pxrun/internal/plan/library"
	"github.com/stretchr/testify/require"
)

func environ(more ...string) []string {
	return append(more, "PATH="+os.Getenv("PATH"), "GIT_CONFIG_NOSYSTEM=1")
}

func put(t *testing.T, dir, name, text string) {
	t.Helper()
	require.NoError(t, os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o755))
	require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o755))
}

func runGit(t *testing.T, dir string, args ...string) string {
	t.Helper()
	args = append([]string{"-c", "user.name=Ada", "-c", "user.email=ada@example.org"}, args...)
	out, err := git.Command{Dir: dir, Environ: environ(), Timeout: time.Minute}.Run(t.Context(), args...)
	require.NoError(t, err)
	return strings.TrimSpace(string(out))
}

// published pins the folder a/lib at the first of a repository's two commits.
func published(t *testing.T, format string) library.Source {
	t.Helper()
	repo := t.TempDir()
	runGit(t, repo, "init", "--object-format="+format)
	put(t, repo, "a/lib/files/one two", "first\n")
	put(t, repo, "a/lib/empty", "")
	put(t, repo, "a/library/other", "")
	require.NoError(t, os.Symlink("files/one two", filepath.Join(repo, "a/lib/link")))
	runGit(t, repo, "add", ".")
	runGit(t, repo, "commit", "-m", "first")
	s := library.Source{Name: "base", Location: repo, Commit: runGit(t, repo, "rev-parse", "HEAD"), Folder: "./a/lib/", Base: t.TempDir()}
	put(t, repo, "a/lib/files/one two", "second\n")
	runGit(t, repo, "commit", "-am", "second")
	return s
}

func requireFetch(t *testing.T, s library.Source, want library.Outcome, env ...string) {
	t.Helper()
	outcome, err := library.Fetch(t.Context(), s, environ(env...))
	require.NoError(t, err)
	require.Equal(t, want, outcome)
}

func TestFetchTakesThePinnedCommitAndThenNeedsNoRepository(t *testing.T) {
	tools := t.TempDir()
	put(t, tools, "ssh", "#!/bin/sh\nfor word; do :; done\nexec sh -c \"$word\"\n") // runs the remote command here
	ssh := []string{"GIT_SSH=" + tools + "/ssh", "GIT_SSH_VARIANT=simple"}          // with git's old protocol, which sends only branches
	for prefix, format := range map[string]string{"": "sha256", "file://": "sha1", "ssh://git.invalid": "sha1", "git@git.invalid:": "sha1"} {
		s := published(t, format)
		repo := s.Location
		s.Location = prefix + repo
		require.NoError(t, s.Validate())
		_, err := library.Open(s)
		require.ErrorIs(t, err, library.ErrNotFetched)
		requireFetch(t, s, library.Fetched, ssh...)
		require.NoError(t, os.RemoveAll(repo))
		requireFetch(t, s, library.Verified, ssh...)
		text, err := os.ReadFile(filepath.Join(s.Dir(), "link"))
		require.NoError(t, err)
		require.Equal(t, "first\n", string(text))
	}
}

func TestScenarioFetchOverHTTPS(t *testing.T) {
	s := published(t, "sha1")
	runGit(t, s.Location, "update-server-info")
	server := httptest.NewTLSServer(http.FileServer(http.Dir(s.Location)))
	defer server.Close()
	put(t, s.Base, "ca.pem", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})))
	trust := "GIT_SSL_CAINFO=" + s.Base + "/ca.pem"
	s.Location = strings.Replace(server.URL, "//", "//ada:hunter2@", 1) + "/.git"
	requireFetch(t, s, library.Fetched, trust)
	s.Commit = strings.Repeat("1", 40)
	_, err := library.Fetch(t.Context(), s, environ(trust))
	require.ErrorContains(t, err, "has no commit 1111")
	require.NotContains(t, err.Error(), "hunter2")
}

func TestScenarioAlteredFilesAreRefusedAndRestored(t *testing.T) {
	s := published(t, "sha1")
	requireFetch(t, s, library.Fetched)
	later := s
	later.Commit = runGit(t, s.Location, "rev-parse", "HEAD")
	requireFetch(t, later, library.Fetched)
	for want, alter := range map[string]func(){
		"files/one two has changed": func() { put(t, s.Dir(), "files/one two", "First\n") },
		"more.hcl was added":        func() { put(t, s.Dir(), "more.hcl", "") },
		"empty is missing":          func() { require.NoError(t, os.Remove(s.Dir()+"/empty")) },
		"belongs to another commit": func() {
			put(t, s.Dir(), "files/one two", "second\n")
			proof, err := os.ReadFile(later.Dir() + ".objects")
			require.NoError(t, err)
			put(t, "", s.Dir()+".objects", strings.Replace(string(proof), later.Commit, s.Commit, 1))
		},
	} {
		alter()
		_, err := library.Open(s)
		require.ErrorIs(t, err, library.ErrAltered)
		require.ErrorContains(t, err, want)
		requireFetch(t, s, library.Restored)
	}
}

func TestFetchNamesWhatIsMissing(t *testing.T) {
	good := published(t, "sha1")
	runGit(t, good.Location, "tag", "-m", "one", "v1")
	for want, change := range map[string]func(*library.Source){
		"no files in the folder": func(s *library.Source) { s.Folder = "a/li" },
		"is the ID of a tag":     func(s *library.Source) { s.Commit = runGit(t, s.Location, "rev-parse", "v1") },
		"to be a git repository": func(s *library.Source) { s.Location += "/gone" },
	} {
		s := good
		change(&s)
		_, err := library.Fetch(t.Context(), s, environ())
		require.ErrorContains(t, err, want)
		require.NoDirExists(t, s.Dir())
	}
}

func TestLinksMustStayInTheLibrary(t *testing.T) {
	for _, target := range []string{"../private", "..", ".git/config", "gone"} {
		s := library.Source{Name: "base", Location: "lib", Base: t.TempDir()}
		put(t, s.Base, "private", "")
		put(t, s.Dir(), ".git/config", "")
		require.NoError(t, os.Symlink(target, s.Dir()+"/link"))
		_, err := library.Open(s)
		require.ErrorContains(t, err, "does not lead to a file inside the library", target)
	}
}

func TestAFolderDoesNotIncludeToolFilesOrItsSite(t *testing.T) {
	root := t.TempDir()
	s := library.Source{Name: "base", Location: "..", Base: root + "/tests"}
	before, err := library.Open(s)
	require.NoError(t, err)
	for _, name := range []string{".git/HEAD", ".a.hcl.swp", "tests/saved.plan"} {
		put(t, root, name, "x")
		after, err := library.Open(s)
		require.NoError(t, err)
		require.Equal(t, before.Digest, after.Digest, name)
		require.Error(t, after.CheckPath(filepath.Join(root, name)))
	}
}

func TestACommittedLibrarySurvivesAutocrlfAndAFileManager(t *testing.T) {
	s := published(t, "sha1")
	requireFetch(t, s, library.Fetched)
	runGit(t, s.Base, "init")
	runGit(t, s.Base, "add", ".")
	runGit(t, s.Base, "commit", "-m", "site")
	clone := t.TempDir()
	runGit(t, clone, "clone", "--config", "core.autocrlf=true", s.Base, ".")
	s.Base = clone
	put(t, s.Dir(), "files/.DS_Store", "x")
	l, err := library.Open(s)
	require.NoError(t, err)
	require.Error(t, l.CheckPath(filepath.Join(s.Dir(), "files/.DS_Store")), "an unverified file must not be readable")
}
