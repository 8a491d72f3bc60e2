kvs_library(kvs_sim
  SOURCES alarms.cpp checker.cpp clients.cpp faults.cpp formation.cpp identity.cpp keyspaces.cpp lease_attacks.cpp lease_clients.cpp nemesis.cpp plan.cpp quotas.cpp range_writes.cpp repair.cpp revision_bumps.cpp round_trips.cpp run.cpp stale_reads.cpp state_comparisons.cpp
          mirror/clusters.cpp mirror/lineage.cpp mirror/oracle.cpp mirror/run.cpp
          revocation/administrator.cpp revocation/oracle.cpp revocation/run.cpp revocation/users.cpp
          invariants/acknowledged_is_committed.cpp invariants/all.cpp invariants/bounded_queues.cpp
          invariants/bounded_staleness.cpp
          invariants/configuration_follows_log.cpp invariants/held_entries_stay.cpp invariants/history_spares_disks.cpp
          invariants/known_commands.cpp invariants/live_majority.cpp
          invariants/deterministic_state.cpp invariants/durable_before_sent.cpp
          invariants/durable_quorum.cpp invariants/election_safety.cpp invariants/fresh_reads.cpp
          invariants/leader_append_only.cpp invariants/leader_completeness.cpp
          invariants/log_matching.cpp invariants/monotonic_indexes.cpp
          invariants/no_false_reversion.cpp invariants/one_past.cpp
          invariants/one_change_at_a_time.cpp invariants/one_vote_per_term.cpp
          invariants/state_machine_safety.cpp invariants/watchers_miss_nothing.cpp
  LINK kvs_sim_support kvs_history)
kvs_optimise_lightly(kvs_sim)
kvs_use_jemalloc(kvs_sim) # schedules allocate much, and jemalloc is faster than glibc

add_executable(sim_test main.cpp)
target_link_libraries(sim_test PRIVATE kvs_sim)
target_compile_definitions(sim_test PRIVATE
  KVS_SIM_REGRESSIONS="${CMAKE_CURRENT_SOURCE_DIR}/regressions.txt")
kvs_warnings(sim_test)
kvs_precompile(sim_test std)
set(properties LABELS sim TIMEOUT 900 PROCESSORS 2)
kvs_scale_timeout(properties)
add_test(NAME sim.seeds COMMAND sim_test)
add_test(NAME sim.revocation COMMAND sim_test --revocation)
add_test(NAME sim.keyspaces COMMAND sim_test --keyspaces --seeds 100)
add_test(NAME sim.identity COMMAND sim_test --identity --seeds 300)
add_test(NAME sim.mirror COMMAND sim_test --mirror --seeds 100)
add_test(NAME sim.lineage COMMAND sim_test --lineage --seeds 10000)
add_test(NAME sim.repair COMMAND sim_test --repair --seeds 100)
set_tests_properties(sim.seeds sim.revocation sim.keyspaces sim.identity sim.mirror sim.lineage sim.repair PROPERTIES ${properties})

# Copies of the core's libraries with the planted bugs.  The linker prefers their objects to the
# members of the original libraries.
add_executable(sim_mutants mutants.cpp)
set(planted ${CMAKE_CURRENT_BINARY_DIR}/planted)
foreach(library raft kv wire node controller)
  get_target_property(sources kvstore_${library} SOURCES)
  list(TRANSFORM sources PREPEND ${library}/)
  list(APPEND files ${sources})
  list(TRANSFORM sources PREPEND ${planted}/)
  target_sources(sim_mutants PRIVATE ${sources})
  set_source_files_properties(${sources} PROPERTIES UNITY_GROUP ${library})
endforeach()
list(TRANSFORM files PREPEND ${CMAKE_SOURCE_DIR}/core/ OUTPUT_VARIABLE originals)
list(TRANSFORM files PREPEND ${planted}/ OUTPUT_VARIABLE copies)
add_custom_command(OUTPUT ${planted}/planted_bugs.inc ${copies}
  COMMAND ${CMAKE_COMMAND} -DCORE=${CMAKE_SOURCE_DIR}/core "-DFILES=${files}" -DOUTPUT=${planted}
          -P ${CMAKE_CURRENT_SOURCE_DIR}/plant_bugs.cmake
  DEPENDS plant_bugs.cmake planted_bugs.txt ${originals} COMMENT "Planting bugs" VERBATIM)
set_target_properties(sim_mutants PROPERTIES UNITY_BUILD ON UNITY_BUILD_MODE GROUP)
target_include_directories(sim_mutants PRIVATE ${planted})
target_link_libraries(sim_mutants PRIVATE kvs_sim)
kvs_warnings(sim_mutants)
kvs_optimise_lightly(sim_mutants)
# A replacement is one line, and BUG has its own parentheses.
target_compile_options(sim_mutants PRIVATE -Wno-misleading-indentation -Wno-parentheses)
kvs_precompile(sim_mutants test)

# One test for each bug.
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS planted_bugs.txt mutants.cpp)
file(STRINGS planted_bugs.txt core_bugs REGEX "^(formation |revocation |keyspaces |identity |mirror |lineage |repair )?bug ")
list(TRANSFORM core_bugs REPLACE "^(formation |revocation |keyspaces |identity |mirror |lineage |repair )?bug " "")
file(STRINGS mutants.cpp storage_bugs REGEX "^ +{\"")
list(TRANSFORM storage_bugs REPLACE "^ +{\"([^\"]+)\".*" "\\1")
foreach(bug ${core_bugs} ${storage_bugs})
  string(REGEX REPLACE "[^A-Za-z0-9_]+" "-" case "${bug}")
  add_test(NAME sim.finds-${case} COMMAND sim_mutants --only ${bug})
  set_tests_properties(sim.finds-${case} PROPERTIES ${properties})
endforeach()
