package changelog

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func upload(version, urgency, text string) string {
	return fmt.Sprintf("demo (%s) trixie; urgency=%s\n\n  * %s\n\n", version, urgency, text) +
		" -- A <a@example.com>  Mon, 05 Jan 2026 12:00:00 +0000\n\n"
}

func history(versions string) string {
	return strings.Join(lists.Map(strings.Fields(versions), func(v string) string { return upload(v, "medium", v) }), "")
}

func TestBetween(t *testing.T) {
	for name, c := range map[string]struct{ log, from, want string }{
		"plain":           {"3 2 1", "1", "3 2"},
		"new":             {"3 2 1", "", "3"},
		"epoch":           {"1:1 9 8 7", "8.1", "1:1 9"},
		"trimmed":         {"3 2", "1", "3 2 ?"},
		"backport":        {"3~bpo13+1 3 2~bpo13+1 2 1", "2~bpo13+1", "3~bpo13+1 3"},
		"backport anew":   {"3~deb13u1 3 2 1", "2~deb13u1", "3~deb13u1 3"},
		"backport ends":   {"2 1", "2~bpo12+1", "2"},
		"other branch":    {"2-1 1-2 1-1", "1-1+deb12u3", "2-1 1-2"},
		"lower one above": {"2-2 1-9 2-1 1-8", "2-1", "2-2 1-9"},
		"merged by date":  {"2-2 1-9 2-1 1-8 2001", "1-9", "2-2 2-1"},
		"signed loader":   {"1+2.12+9 2.12-8 2.12-7 2.12-6", "1+2.12+7", "1+2.12+9 2.12-8"},
	} {
		news, whole := between(parse(history(c.log)), c.from)
		got := lists.Map(news, func(e entry) string { return e.version })
		if !whole {
			got = append(got, "?")
		}
		assert.Equal(t, strings.Fields(c.want), got, name)
	}
}

func TestCVEs(t *testing.T) {
	for text, want := range map[string]string{
		"d/p/CVE-2025-9999.patch, cve-2025-10000 (CVE-2025-9999)": "CVE-2025-10000 CVE-2025-9999",
		"CVE-2025-\n    1234":                     "CVE-2025-1234",
		"CVE-2025-{1001, 1002} CVE-2024-100{1,2}": "CVE-2025-1002 CVE-2025-1001 CVE-2024-1002 CVE-2024-1001",
		"CVE-2025-XXXX CVE-2025-1":                "",
	} {
		assert.Equal(t, want, strings.Join(cves(text), " "))
	}
}

const hostile = "\x1b]0;x\a\x1b[2J\r\u202e\u2066\u200b\u2028\u009b\x9b\x00"

func TestTextStaysText(t *testing.T) {
	assert.Equal(t, "�]0;x��[2J��������", printable(hostile))
	assert.Equal(t, "Jörg Jörg <b>*x*    \n", printable("J\xf6rg Jörg <b>*x*\t\r\n"))
}

func FuzzChangelog(f *testing.F) {
	f.Add(history("1:3-1 2~bpo1 1"), "1")
	f.Add(upload("2", "HIGH (a remark), binary-only=yes", hostile+"CVE-2025-{1001,\n1002}"), "")
	unsafe := regexp.MustCompile(`[\p{Cc}\p{Cf}\p{Zl}]`)
	f.Fuzz(func(t *testing.T, text, from string) {
		parseSurvey(text)
		entries := parse(text)
		if entries == nil {
			return
		}
		news, _ := between(entries, from)
		var s Source
		s.fill(news, nil, printable)
		require.True(t, utf8.ValidString(fmt.Sprint(s)))
		require.NotRegexp(t, unsafe, fmt.Sprint(s))
	})
}

var corpus = flag.String("changelogs", "", "compare the files of this pattern with dpkg-parsechangelog")

func TestParserAgreesWithDpkg(t *testing.T) {
	files, err := filepath.Glob(*corpus)
	require.NoError(t, err)
	if files == nil {
		t.Skip("needs -changelogs")
	}
	fields := regexp.MustCompile(`(?m)^(?:Source|Version|Urgency|Date): .*`)
	entries := 0
	for _, file := range files {
		data, err := os.ReadFile(file)
		require.NoError(t, err)
		out, _ := exec.CommandContext(t.Context(), "dpkg-parsechangelog", "--all", "--format=rfc822", "-l", file).Output()
		ours, theirs := parse(decompress(data)), strings.Split(strings.TrimSpace(string(out)), "\n\n")
		if len(out) == 0 || !assert.GreaterOrEqual(t, len(ours), len(theirs), file) { // dpkg stops at an ancient format
			continue
		}
		for i, stanza := range theirs {
			e := ours[i]
			got := []string{"Source: " + e.source, "Version: " + e.version, "Urgency: " + e.urgency, "Date: " + e.date}
			assert.Subset(t, got, fields.FindAllString(stanza, -1), file)
			_, body, _ := strings.Cut(stanza, "\nChanges:\n")
			_, body, _ = strings.Cut(strings.ReplaceAll(body, "\n .", "\n"), "\n")
			assert.Equal(t, strings.Fields(body), strings.Fields(e.body), file)
			entries++
		}
	}
	t.Log(len(files), "files,", entries, "entries")
}
