package cli

import (
	"bytes"
	"flag"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/modules"
	"github.com/spf13/cobra"
	"github.com/stretchr/testify/require"
)

var update = flag.Bool("update", false, "rewrite the reference pages and the expected output of scripts")

// quietStreams are streams of nobody: no terminal, no environment but what is needed.
func quietStreams(t *testing.T, environ ...string) (Streams, *bytes.Buffer, *bytes.Buffer) {
	t.Helper()
	var out, errs bytes.Buffer
	return Streams{
		Modules: module.NewRegistry(modules.All()...),
		In:      strings.NewReader(""), Out: &out, Err: &errs, Width: func() int { return 0 }, Home: t.TempDir(), Now: time.Now,
		Environ: append([]string{"PXRUN_STATE_DIR=" + t.TempDir(), "LC_ALL=C.UTF-8"}, environ...),
		Signals: func(chan<- os.Signal) func() { return func() {} },
	}, &out, &errs
}

func everyCommand(t *testing.T, visit func(*cobra.Command)) {
	t.Helper()
	s, _, _ := quietStreams(t)
	var walk func(*cobra.Command)
	walk = func(cmd *cobra.Command) {
		visit(cmd)
		for _, child := range cmd.Commands() {
			walk(child)
		}
	}
	walk(newRootCommand(&app{Streams: s}))
}

func TestEveryCommandDocumentsItsExitStatus(t *testing.T) {
	everyCommand(t, func(cmd *cobra.Command) {
		require.Contains(t, cmd.Long, "Exit status:\n  0    done", cmd.CommandPath())
		require.Equal(t, 1, strings.Count(cmd.Long, "\n  3    invalid"), cmd.CommandPath())
		require.NotEmpty(t, cmd.Short, cmd.CommandPath())
		require.False(t, strings.HasSuffix(cmd.Short, "."), cmd.CommandPath())
		require.NotNil(t, cmd.RunE, cmd.CommandPath())
		if cmd.HasParent() && !cmd.Parent().HasParent() {
			require.NotEmpty(t, cmd.GroupID, "%s stands in no group of the overview", cmd.CommandPath())
		}
	})
}

// fenced finds the code blocks of a language in a Markdown text.
func fenced(t *testing.T, file, language string) []string {
	t.Helper()
	text, err := os.ReadFile(file)
	require.NoError(t, err)
	var blocks []string
	for _, m := range regexp.MustCompile("(?ms)^```"+language+"\n(.*?)^```").FindAllStringSubmatch(string(text), -1) {
		blocks = append(blocks, m[1])
	}
	return blocks
}

// TestDocumentedSitesAreValid checks the HCL of the pages: all blocks of a page are one site.
func TestDocumentedSitesAreValid(t *testing.T) {
	for _, page := range []string{"../README.md", "../docs/reference/language.md"} {
		t.Run(filepath.Base(page), func(t *testing.T) {
			blocks := fenced(t, page, "hcl")
			require.NotEmpty(t, blocks)
			dir, site := t.TempDir(), strings.Join(blocks, "\n")
			for _, script := range regexp.MustCompile(`"([^":]+\.lua)"`).FindAllStringSubmatch(site, -1) { // the page says what is in it
				require.NoError(t, os.MkdirAll(filepath.Join(dir, filepath.Dir(script[1])), 0o700))
				require.NoError(t, os.WriteFile(filepath.Join(dir, script[1]), []byte("pass()"), 0o600))
			}
			file := filepath.Join(dir, "page.hcl")
			require.NoError(t, os.WriteFile(file, []byte(site), 0o600))
			s, _, errs := quietStreams(t)
			require.Equal(t, exitOK, Main([]string{"validate", file}, s), errs.String())
		})
	}
}

func TestVersionNeedsNothing(t *testing.T) {
	s, out, _ := quietStreams(t)
	s.Home, s.Environ = "", nil
	require.Equal(t, exitOK, Main([]string{"version"}, s))
	require.Contains(t, out.String(), "pxrun development")
}

func BenchmarkVersion(b *testing.B) {
	for b.Loop() {
		s := Streams{Out: &bytes.Buffer{}, Err: &bytes.Buffer{}, Now: time.Now}
		if Main([]string{"version"}, s) != exitOK {
			b.Fatal("failed")
		}
	}
}
