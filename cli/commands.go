package cli

import (
	"github.com/spf13/cobra"
)

// commands are all commands in the order of the overview.
func commands(a *app) []*cobra.Command {
	return []*cobra.Command{
		newInitCommand(a), newDemoCommand(a),
		newPlanCommand(a), newApplyCommand(a), newRunCommand(a), newReplCommand(a), newResumeCommand(a), newRehearseCommand(a), newMaintenanceCommand(a), newApproveCommand(a), newReleaseCommand(a), newExecCommand(a), newScheduleCommand(a),
		newStatusCommand(a), newDriftCommand(a), newServeCommand(a), newImportCommand(a), newSnapshotCommand(a), newInventoryCommand(a), newModulesCommand(a), newLuaCommand(a), newRunbooksCommand(a), newSchemaCommand(a), newLSPCommand(a), newRunsCommand(a), newReportCommand(a), newVersionCommand(a), newCompletionCommand(a),
		newValidateCommand(a), newFmtCommand(a), newNotifyCommand(a),
		newTestCommand(a), newLabCommand(a),
		newDoctorCommand(a),
	}
}
