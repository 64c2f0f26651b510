version: 2
updates:
  - package-ecosystem: npm
    directories: ["/", "/site"]
    schedule:
      interval: weekly
    # A malicious release is usually found within days.
    cooldown:
      default-days: 7
    groups:
      minor:
        update-types: [minor, patch]
    ignore:
      # Nodes have Node.js 24, so our code must not use the types of a later version.
      - dependency-name: "@types/node"
        update-types: ["version-update:semver-major"]
  - package-ecosystem: github-actions
    directory: /
    schedule:
      interval: weekly
    groups:
      actions:
        patterns: ["*"]
