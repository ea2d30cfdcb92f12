package forms

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

var outlined = []string{"time=#", "mode?=on|off|0|true", "nodes.*.state=up|down", "nodes.*.ports?.*.id=#"}

const soundDocument = `{"time":7,"mode":"on","new":[{}],"nodes":{"a":{"state":"up","ports":[{"id":1}]},"b":{"state":"down"}}}`

func TestASoundDocumentIsNotDecoded(t *testing.T) {
	long := strings.Replace(soundDocument, `"b":`, strings.Repeat(`"c":{"state":"up","more":"text"},`, 1000)+`"b":`, 1) + "\n"
	judge := document(outlined...)
	require.Less(t, testing.AllocsPerRun(1, func() { judge(long) }), 100.0)
}

// The seeds omit, double or replace each byte of a sound document.
func FuzzAnOutlineAllowsNoMoreThanItsRequirements(f *testing.F) {
	for i := range len(soundDocument) {
		for _, other := range []string{"", soundDocument[i:i+1] + soundDocument[i:i+1], `"`, "0"} {
			f.Add(soundDocument[:i] + other + soundDocument[i+1:])
		}
	}
	f.Add(strings.Replace(soundDocument, `"mode":"on"`, `"mod\u0065":"new"`, 1))
	f.Add(`{"time":"7","nodes":[]}`)
	f.Add(`{"time":7,"nodes":[[]]}`)
	o := outlineOf(outlined)
	f.Fuzz(func(t *testing.T, text string) {
		root, source := findJSON(text)
		if !o.clearlyDescribes(text) || (source == "" && hugeNumber(text)) {
			return
		}
		require.Equal(t, strings.TrimSpace(text), source)
		for _, requirement := range outlined {
			path, words, _ := strings.Cut(requirement, "=")
			_, ok := meets(root, strings.Split(path, "."), words)
			require.True(t, ok, requirement)
		}
	})
}

// hugeNumber matches numbers that may not fit a float64. They are left to the parser of the answer.
var hugeNumber = matcher(`\d[eE]\+?\d{3}|\d{200}`)
