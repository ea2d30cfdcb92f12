package stock

import (
	"bytes"
	"fmt"
	"regexp"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
)

// Several built-in runbooks repeat parts of rolling_upgrade. So that each part is written only once, the embedded files
// use four macros, each of which copies text from the runbook that it names:
//
//	arguments "rolling_upgrade" "policy soak" {}    the declarations of these arguments
//	steps_without "rolling_upgrade" "upgrade" {}    all steps, except the tasks of these modules
//	task_of "rolling_upgrade" "drain" {}            the first task of this module
//	settings_of "rolling_upgrade" {}                the settings of the task in which the macro stands
//
// The macros are not part of the language: Source expands them before the HCL is parsed or printed. A macro that cannot be
// expanded stays in the text, and makes the runbook invalid. Blocks are recognized by their standard indentation.

var argumentsMacro = lazy.Compile(`(?m)^  arguments "(\w+)" "([\w @-]+)" \{\}\n`)

// expandArguments expands the macro `arguments`. Its selection may also name groups of arguments: see selectArguments.
func expandArguments(text []byte) []byte {
	return argumentsMacro.ReplaceAllFunc(text, func(macro []byte) []byte {
		match := argumentsMacro.FindStringSubmatch(string(macro))
		runbook, selection := match[1], match[2]
		origin, err := files.ReadFile(runbook + ".hcl")
		if err != nil {
			return macro
		}
		var declarations []byte
		for _, name := range selectArguments(selection) {
			begin, end := `  argument "`+name+`" {`, "\n  }\n"
			body, found := textBetween(origin, begin, end)
			if !found {
				return macro
			}
			declarations = append(declarations, begin+body+end...)
		}
		return declarations
	})
}

var stepsMacro = lazy.Compile(`(?m)^  steps_without "(\w+)" "([\w ]+)" \{\}\n`)

// expandStepsWithout expands the macro `steps_without`. The steps reach from a runbook's first task to the comment
// that begins its arguments.
func expandStepsWithout(text []byte) []byte {
	return stepsMacro.ReplaceAllFunc(text, func(macro []byte) []byte {
		match := stepsMacro.FindStringSubmatch(string(macro))
		runbook, modules := match[1], match[2]
		origin, err := files.ReadFile(runbook + ".hcl")
		firstTask := bytes.Index(origin, []byte("\n  task "))
		if err != nil || firstTask < 0 {
			return macro
		}
		steps, _, _ := bytes.Cut(origin[firstTask+1:], []byte("\n  # Arguments.\n"))
		return removeTasksOf(modules, steps)
	})
}

// removeTasksOf removes the tasks of the modules, whose names are separated by spaces.
func removeTasksOf(modules string, steps []byte) []byte {
	const inRunbook, inBlock = "  ", "    "
	anyModule := strings.ReplaceAll(modules, " ", "|")
	for _, indent := range []string{inRunbook, inBlock} {
		wholeTask := regexp.MustCompile(`(?ms)^` + indent + `task "(` + anyModule + `)" .*?^` + indent + `\}\n\n?`)
		steps = wholeTask.ReplaceAll(steps, nil)
	}
	return steps
}

var taskMacro = lazy.Compile(`(?m)^( +)task_of "(\w+)" "(\w+)" \{\}\n`)

// expandTaskOf expands the macro `task_of`. The copied task must have the same indentation as the macro.
func expandTaskOf(text []byte) []byte {
	return taskMacro.ReplaceAllFunc(text, func(macro []byte) []byte {
		match := taskMacro.FindStringSubmatch(string(macro))
		indent, runbook, module := match[1], match[2], match[3]
		origin, _ := files.ReadFile(runbook + ".hcl") // after an error, the task is not found below
		begin, end := indent+`task "`+module+`" `, "\n"+indent+"}\n"
		body, found := textBetween(origin, "\n"+begin, end)
		if !found {
			return macro
		}
		return []byte(begin + body + end)
	})
}

// taskWithSettingsMacro matches the first line of a task, the task's own settings, and then the macro.
var taskWithSettingsMacro = lazy.Compile(`(?m)^(    task .*\n)((?:      .*\n|\n)*)      settings_of "(\w+)" \{\}\n`)

// expandSettingsOf expands the macro `settings_of`, from the task that has the same first line.
func expandSettingsOf(text []byte) []byte {
	return taskWithSettingsMacro.ReplaceAllFunc(text, func(task []byte) []byte {
		match := taskWithSettingsMacro.FindStringSubmatch(string(task))
		firstLine, ownSettings, runbook := match[1], match[2], match[3]
		origin, _ := files.ReadFile(runbook + ".hcl") // after an error, the task is not found below
		originSettings, found := textBetween(origin, firstLine, "\n    }\n")
		if !found {
			return task
		}
		return append([]byte(firstLine+ownSettings), settingsToCopy(originSettings, ownSettings, text)...)
	})
}

// passedArgument matches a setting that uses an argument of the runbook, such as `policy = arg.policy`.
var passedArgument = lazy.Compile(`(?m)^      (\w+) += (.*\barg\.(\w+).*)$`)

// settingsToCopy returns the lines of originSettings that use an argument which ownRunbook declares, except for those
// that ownSettings overrides. It aligns their equals signs.
func settingsToCopy(originSettings, ownSettings string, ownRunbook []byte) (lines []byte) {
	type setting struct{ name, expression string }
	var settings []setting
	width := 0
	for _, match := range passedArgument.FindAllStringSubmatch(originSettings, -1) {
		name, expression, argument := match[1], match[2], match[3]
		declared := bytes.Contains(ownRunbook, []byte(`  argument "`+argument+`" {`))
		if declared && !strings.Contains(ownSettings, "      "+name+" ") {
			settings = append(settings, setting{name, expression})
			width = max(width, len(name))
		}
	}
	for _, s := range settings {
		lines = fmt.Appendf(lines, "      %-*s = %s\n", width, s.name, s.expression)
	}
	return lines
}

// textBetween returns the text between the first begin and the next end.
func textBetween(text []byte, begin, end string) (string, bool) {
	_, rest, _ := bytes.Cut(text, []byte(begin))
	between, _, found := bytes.Cut(rest, []byte(end))
	return string(between), found
}
