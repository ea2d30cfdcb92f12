name: Report a fault
description: pxrun fails, does not understand a node, or says something that is not true.
labels: [bug]
body:
  - type: textarea
    id: happened
    attributes:
      label: What happened?
      description: Paste the command and its output.
      render: text
    validations:
      required: true
  - type: textarea
    id: expected
    attributes:
      label: What did you expect?
      description: If pxrun is wrong about a node, describe the node's real state.
    validations:
      required: true
  - type: input
    id: versions
    attributes:
      label: Versions
      description: The output of `pxrun version` and of `pveversion`.
    validations:
      required: true
  - type: textarea
    id: report
    attributes:
      label: Report
      description: >-
        Run `pxrun doctor --report report.json` in the folder of your site, and attach the file.
        Secrets are masked, but the file contains names and addresses. Attachments are public, so read the file first.
        See docs/guides/report-a-fault.md.
  - type: checkboxes
    id: consent
    attributes:
      label: Use in tests
      options:
        - label: The report may be added to pxrun's tests.
