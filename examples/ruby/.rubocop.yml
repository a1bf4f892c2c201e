AllCops:
  NewCops: enable
  SuggestExtensions: false
  TargetRubyVersion: 3.1

Layout/LineLength:
  Max: 100

# CONTRIBUTING.md has the limits for the size of functions.
Metrics:
  Enabled: false
