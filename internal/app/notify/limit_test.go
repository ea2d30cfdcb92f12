package notify

import (
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

func TestAShortenedTextFitsAndKeepsItsCommand(t *testing.T) {
	const command = "pxrun resume 01RUN -i /etc/pxrun/site.hcl"
	words := rapid.Custom(func(t *rapid.T) string {
		return strings.Repeat(rapid.StringOf(rapid.RuneFrom([]rune("a ä€😀<\n"))).Draw(t, "text"), rapid.IntRange(1, 60).Draw(t, "times"))
	})
	rapid.Check(t, func(t *rapid.T) {
		u := []unit{characters, utf8Bytes, utf16Units, escapedBytes}[rapid.IntRange(0, 3).Draw(t, "unit")]
		most := rapid.IntRange(150, 1200).Draw(t, "most")
		short := u.fit(words.Draw(t, "before")+": "+command+"\n"+words.Draw(t, "after"), most)
		require.LessOrEqual(t, u.size(short), most)
		require.True(t, utf8.ValidString(short))
		require.Contains(t, short, command)
	})
}
