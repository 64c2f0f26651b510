"""The build of the full wheel replaces this file with the CDK construct, as jsii generates it."""
