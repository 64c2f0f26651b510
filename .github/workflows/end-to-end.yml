# Tests Synkti in a real AWS account, which costs about a dollar. A maintainer starts it by hand.
# MAINTAINING.md describes the environment and the role that it needs.
name: end-to-end
on:
  workflow_dispatch:
    inputs:
      region:
        description: AWS Region
        default: us-east-2
        required: true
      gpus:
        description: GPU models to test, such as L4,A10G. Leave it empty to test none.
        default: ""
permissions:
  contents: read
# Two runs would compete for the account's quotas.
concurrency: end-to-end
jobs:
  test:
    runs-on: ubuntu-latest
    # The role trusts only this environment, whose reviewers must approve each run.
    environment: aws-test
    permissions:
      contents: read
      id-token: write
    timeout-minutes: 350
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - uses: actions/setup-python@v7
        with:
          python-version: "3.15"
      - run: pip install .
      - uses: aws-actions/configure-aws-credentials@v6
        with:
          role-to-assume: ${{ secrets.AWS_TEST_ROLE }}
          aws-region: ${{ inputs.region }}
          role-duration-seconds: 21600
          mask-aws-account-id: true
      - name: Run the test
        env:
          GPUS: ${{ inputs.gpus }}
        shell: bash
        run: synkti verify-aws --end-to-end --yes ${GPUS:+--gpus "$GPUS"} --output "$RUNNER_TEMP/end-to-end.zip" | tee "$RUNNER_TEMP/output"
      - if: always()
        uses: actions/upload-artifact@v7
        with:
          name: end-to-end
          path: ${{ runner.temp }}/end-to-end.zip
          retention-days: 14
      - name: Remove what a canceled run has left
        if: always()
        # The plan names the run's stacks before it creates any. Someone else may be testing in the same Region.
        run: |
          run=$(grep -soPm 1 'synkti-e2e-\K[0-9a-f]{6}' "$RUNNER_TEMP/output") || exit 0
          synkti verify-aws --end-to-end --clean-up "$run"
