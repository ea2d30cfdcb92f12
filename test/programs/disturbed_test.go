package programs_test

import (
	"flag"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/internal/plan/resume"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/test/internal/generator/disturbed"
)

var (
	disturbedCount = flag.Uint64("disturbed", 20, "how many programs of each language fail, are disturbed and are resumed")
	minimize       = flag.Bool("minimize", false, "shrink each disturbed program that is resumed wrongly, and print its transcript")
)

// TestScenarioDisturbedResumes lets generated programs fail, disturbs them as a person would, and resumes them.
// To repeat one program:
//
//	go test ./test/programs -run TestScenarioDisturbedResumes/lua -seed N -disturbed 1 -minimize
func TestScenarioDisturbedResumes(t *testing.T) {
	labkit.SkipIfQuick(t)
	for _, language := range []string{"hcl", "lua"} {
		t.Run(language, func(t *testing.T) {
			counts := map[verdict]int{}
			for seed := *firstSeed; seed < *firstSeed+*disturbedCount; seed++ {
				result := wrong
				t.Run(fmt.Sprint(seed), func(t *testing.T) {
					result = testDisturbed(t, scenario{Program: disturbed.Draw(seed), lua: language == "lua"})
				})
				counts[result]++
			}
			t.Logf("%s: %d continued, %d asked, %d stopped, %d wrong", language, counts[continued], counts[asked], counts[stopped], counts[wrong])
		})
	}
}

func testDisturbed(t *testing.T, s scenario) verdict {
	t.Helper()
	result := playVariants(t, s)
	if len(result.faults) == 0 {
		t.Logf("%s %v: %v", result.verdict, result.reasons, s.Program)
		return result.verdict
	}
	if *minimize {
		s, result = shrinkScenario(t, s, result)
		t.Log(result.transcript)
	}
	t.Errorf("%v: %s: %v", s.Program, result.variant, result.faults)
	return wrong
}

// shrinkScenario simplifies a program for as long as it breaks the same promise.
func shrinkScenario(t *testing.T, s scenario, result outcome) (scenario, outcome) {
	t.Helper()
	same := func(f disturbed.Fault) bool { return f.Promise == result.faults[0].Promise }
	for _, program := range s.Smaller() {
		smaller := scenario{Program: program, lua: s.lua}
		if got := playVariants(t, smaller); slices.ContainsFunc(got.faults, same) {
			return shrinkScenario(t, smaller, got)
		}
	}
	return s, result
}

// playVariants returns the first outcome with a fault, or else that of the plain program.
func playVariants(t *testing.T, s scenario) outcome {
	t.Helper()
	s.choice = resume.ChoiceContinue
	plain := playScenario(t, s)
	if len(plain.faults) > 0 {
		return plain
	}
	respelled, startOver, elsewhere := s, s, s
	respelled.respelled, startOver.choice, elsewhere.elsewhere = true, resume.ChoiceStartOver, true
	variants := []scenario{respelled}
	if plain.verdict == asked {
		variants = append(variants, startOver)
	}
	if !s.UsesAnswers() {
		variants = append(variants, elsewhere)
	}
	for _, variant := range variants {
		got := playScenario(t, variant)
		if variant.choice == s.choice {
			got.expect(got.summary() == plain.summary(), "differs from the plain program", got.summary(), "instead of", plain.summary())
		}
		if len(got.faults) > 0 {
			return got
		}
	}
	return plain
}

func playScenario(t *testing.T, s scenario) (result outcome) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		tr := newDisturbedTrial(t, s)
		tr.play()
		result = tr.outcome
		result.transcript = tr.log.String()
		result.variant = fmt.Sprintf("%s, %s, respelled=%v, elsewhere=%v", result.verdict, s.choice, s.respelled, s.elsewhere)
	})
	return result
}
