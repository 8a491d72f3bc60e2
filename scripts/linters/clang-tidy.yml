# Checks that find bugs.  The excluded ones report style, or correct code that is usual here.
Checks:
  - -*
  - bugprone-*
  - -bugprone-assignment-in-if-condition
  - -bugprone-branch-clone
  - -bugprone-command-processor
  - -bugprone-easily-swappable-parameters
  - -bugprone-empty-catch
  - -bugprone-exception-escape
  - -bugprone-float-loop-counter
  - -bugprone-implicit-widening-of-multiplication-result
  - -bugprone-inc-dec-in-conditions
  - -bugprone-invalid-enum-default-initialization
  - -bugprone-macro-parentheses
  - -bugprone-multi-level-implicit-pointer-conversion
  - -bugprone-narrowing-conversions # the build has -Wconversion
  - -bugprone-random-generator-seed # tests use fixed seeds
  - -bugprone-reserved-identifier
  - -bugprone-suspicious-include
  - -bugprone-suspicious-stringview-data-usage # keys and values are binary
  - -bugprone-switch-missing-default-case
  - -bugprone-throwing-static-initialization
  - -bugprone-unchecked-optional-access # does not understand KVS_ASSERT and REQUIRE
  - -bugprone-unhandled-exception-at-new # a process that is out of memory aborts
  - clang-analyzer-core.*
  - clang-analyzer-cplusplus.*
  - clang-analyzer-deadcode.*
  - clang-analyzer-unix.*
  - misc-redundant-expression
HeaderFilterRegex: .*
# The analyzer's default mode takes seconds for each long function.
ExtraArgs: [-Xclang, -analyzer-config, -Xclang, mode=shallow]
