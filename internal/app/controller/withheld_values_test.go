package controller

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestScriptArgumentsAreWithheldByName(t *testing.T) {
	words := []string{"db_pass=hunter2", "apiKey=abc", "rotate_password=yes", "token_file=/etc/t", "token"}
	public, withheld := recordedWords(words, strings.Clone)
	require.Equal(t, words[2:], public)
	require.Equal(t, []string{"--arg db_pass", "--arg apiKey"}, withheld)
}
