package generator_test

import (
	"regexp"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/test/internal/generator"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestASeedRepeatsItsProgram(t *testing.T) {
	require.Equal(t, generator.Draw(7), generator.Draw(7))
	require.NotEqual(t, generator.Draw(7), generator.Draw(8))
}

func TestThreeHundredProgramsUseEachFeature(t *testing.T) {
	var texts []string
	for seed := range uint64(300) {
		p := generator.Draw(seed + 1)
		texts = append(texts, p.Runbook()+strings.Join(p.Flags(), " "))
	}
	for _, feature := range []string{
		`content = `, `mode = `, `"directory"`, `state = "absent"`, `match = `, `ensure = "absent"`, `task "assert"`,
		`creates = `, `removes = `, `unless = `, `only_if = `, `read_only`, `\.exit`, `\.stdout`, `\.results\.`,
		`for_each = .*"i10"`, `for_each = task\.\w+\.items`, `items\[each\.key\]`, `for_each = \[for`,
		`when = task\.\w+\.changed`, `\.any_changed`, `\.failed`, `\.any_failed`, `\.status`,
		`run_once`, `delegate_to`, `rolling `, `\n      run_once`, `"continue"`, `"keep_going"`,
		`"always"`, `"never"`, `--tags`, `--skip-tags`, `--limit`,
	} {
		pattern, count := regexp.MustCompile(feature), 0
		for _, text := range texts {
			if pattern.MatchString(text) {
				count++
			}
		}
		assert.GreaterOrEqual(t, count, 10, feature)
	}
}
