package main

import (
	"debug/buildinfo"
	"os"
	"testing"
	"testing/fstest"

	"github.com/pxrun/pxrun/internal/app/service"
	"github.com/stretchr/testify/require"
	"golang.org/x/mod/modfile"
	"golang.org/x/mod/zip"
)

func TestVersions(t *testing.T) {
	for v, want := range map[string]string{
		"1.2.3": "1.2.3", "1.2.3-rc.1": "1.2.3~rc.1", "1.2.3+site-2": "1.2.3+site.2",
		"1.2.4-0.20260102030405-0123456789ab+dirty": "1.2.4~0.20260102030405.0123456789ab+dirty",
	} {
		require.Equal(t, want, debianVersion(v))
	}
	for _, v := range []string{"", "latest", "1/2"} {
		_, err := describe(&buildinfo.BuildInfo{}, v)
		require.ErrorContains(t, err, "VERSION=1.2.3")
	}
}

func TestEveryModuleNeedsALicense(t *testing.T) {
	module := fstest.MapFS{"NOTICE": {Data: []byte("thanks")}, "color/LICENSE.md": {Data: []byte("theirs")}, "license.go": {}, "testdata/LICENSE": {}}
	_, err := moduleTerms(module)
	require.ErrorContains(t, err, "no licence")
	module["LICENSE-MIT"] = &fstest.MapFile{Data: []byte("ours")}
	text, err := moduleTerms(module)
	require.NoError(t, err)
	require.Equal(t, "\n-- LICENSE-MIT\n\nours\n\n-- NOTICE\n\nthanks\n\n-- color/LICENSE.md\n\ntheirs\n", string(text))
}

func TestManPagesKeepExamples(t *testing.T) {
	require.Equal(t, `\&.hcl files\[u2026]
.PP
.nf
  a \-\-limit \(aqpve*\(aq \e
  b
.fi
`, paragraphs(".hcl files…\n\n  a --limit 'pve*' \\\n  b\n\n"))
}

func TestPackagesHaveOnlyTheUsersPages(t *testing.T) {
	t.Chdir("../..")
	files := tree{}
	require.NoError(t, addDocs(t.Context(), files))
	for name, isPacked := range map[string]bool{
		"docs/glossary.md": true, "docs/guides/choose-architecture.md": true, "docs/reference/modules/vm.md": true,
		"docs/architecture.md": false, "docs/adr/README.md": false, "docs/internals/lab.md": false, "docs/nomanual.go": false,
	} {
		_, found := files[docDir+name]
		require.Equal(t, isPacked, found, name)
	}
}

func TestDocsNameThePackagedTimer(t *testing.T) {
	page, err := os.ReadFile("../../docs/guides/install.md")
	require.NoError(t, err)
	require.Contains(t, string(page), service.Packaged().Timer().Name)
}

func TestGoInstallAcceptsTheModule(t *testing.T) {
	files, _ := zip.CheckDir("../..") // its error also counts the size of what git ignores
	require.NotEmpty(t, files.Valid)
	require.Empty(t, files.Invalid)
	text, err := os.ReadFile("../../go.mod")
	require.NoError(t, err)
	mod, err := modfile.Parse("go.mod", text, nil)
	require.NoError(t, err)
	require.Empty(t, mod.Replace)
	require.Empty(t, mod.Exclude)
}

func TestThePackageRefersToTheApacheLicenceAndKeepsTheRest(t *testing.T) {
	const terms = "Apache License\n  Version 2.0, January 2004\n…accepting any\n such warranty or additional liability.\n"
	const reference = "Apache License, Version 2.0: see /usr/share/common-licenses/Apache-2.0\n"
	text := "Copyright A\n" + terms + "\nEND OF TERMS AND CONDITIONS\nMIT for B\n" + terms + "Copyright C\n"
	require.Equal(t, "Copyright A\n"+reference+"MIT for B\n"+reference+"Copyright C\n", string(withCommonLicenses([]byte(text))))
}
