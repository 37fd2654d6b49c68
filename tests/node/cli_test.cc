#include "node/cli/cli.h"

#include <gtest/gtest.h>

#include <csignal>
#include <cstdlib>

#include "node/config/config.h"
#include "topology/graph.h"

namespace starling::tests::cli_test {
namespace {

CliProgram program() {
  CliProgram result;
  result.name = "starling-test";
  result.usage = "starling-test --config FILE\nstarling-test list";
  result.summary = "Shows how a program reads its command line.";
  result.footer = "example: starling-test list";
  result.versions = {{"libzmq", "4.3.4"}};
  result.options = config_options();
  result.options.push_back({"nodes", "N", "number of nodes"});
  result.options.push_back({"await", "I", "for tests", false, true});
  return result;
}

Arguments parse(std::vector<std::string> words) { return Arguments::parse(program(), words); }

std::string complaint(std::vector<std::string> words) {
  try {
    parse(std::move(words));
  } catch (const ConfigError& error) {
    return error.what();
  }
  return "";
}

int run(std::vector<std::string> words, const std::function<int(const Arguments&)>& body) {
  words.insert(words.begin(), "starling-test");
  std::vector<char*> argv;
  for (std::string& word : words) argv.push_back(word.data());
  return run_program(program(), static_cast<int>(argv.size()), argv.data(), body);
}

TEST(CommandLine, SeparatesOptionsAndWords) {
  const Arguments arguments =
      parse({"list", "--config", "a b.toml", "--set", "x=1", "--set=y=2", "algorithms", "--check"});
  EXPECT_EQ(arguments.words(), (std::vector<std::string>{"list", "algorithms"}));
  EXPECT_EQ(arguments.value("config"), "a b.toml");
  EXPECT_EQ(arguments.values("set"), (std::vector<std::string>{"x=1", "y=2"}));
  EXPECT_TRUE(arguments.has("check"));
  EXPECT_FALSE(arguments.has("nodes"));
  EXPECT_EQ(arguments.integer("nodes", 1, 9), std::nullopt);
  EXPECT_TRUE(parse({"-h"}).has("help"));
}

TEST(CommandLine, RefusesMistakesWithTheOption) {
  EXPECT_NE(complaint({"--confg", "a"}).find("did you mean '--config'?"), std::string::npos);
  EXPECT_NE(complaint({"--conf", "a"}), "") << "no abbreviations";
  EXPECT_NE(complaint({"-x"}).find("-x"), std::string::npos);
  EXPECT_EQ(complaint({"--config"}), "--config needs a value: --config FILE");
  EXPECT_EQ(complaint({"--config", "--check"}), "--config needs a value: --config FILE");
  EXPECT_EQ(complaint({"--config", "a", "--config", "b"}), "--config is given twice");
  EXPECT_EQ(complaint({"--check=1"}), "--check takes no value");
}

TEST(CommandLine, AValueMayBeEmptyOrLookLikeAName) {
  EXPECT_EQ(parse({"--config=", "list"}).value("config"), "");
  EXPECT_EQ(parse({"--set=x="}).value("set"), "x=");
  for (const char* value : {"", "-", "--", "-1", "check", "--other", "--other="})
    EXPECT_EQ(parse({"--config", value, "list"}).value("config"), value);
  EXPECT_EQ(parse({"-", "", "--", "--check"}).words(),
            (std::vector<std::string>{"-", "", "--check"}));
  EXPECT_EQ(complaint({"--check="}), "--check takes no value");
  EXPECT_EQ(complaint({"--config", "-h"}), "--config needs a value: --config FILE");
  for (const char* word : {"--other=", "--=", "--=x", "-xyz", "-1"})
    EXPECT_THROW(parse({word}), UnknownOption) << word;
}

TEST(CommandLine, LeavesTheWordsOfASubcommandUnchanged) {
  const auto arguments =
      Arguments::parse(program(), {"--config", "check", "run", "--other=", "--", "-h"},
                       Arguments::Until::subcommand);
  EXPECT_EQ(arguments.value("config"), "check");
  EXPECT_EQ(arguments.words(), (std::vector<std::string>{"run", "--other=", "--", "-h"}));
  EXPECT_FALSE(arguments.has("help"));
}

TEST(CommandLine, NumbersAreStrict) {
  EXPECT_EQ(parse({"--nodes", "7"}).integer("nodes", 1, 9), 7u);
  EXPECT_EQ(parse({"--nodes", "0.5"}).real("nodes", 0, 1), 0.5);
  for (const char* bad : {"0", "10", "x", "7x", "", "-1", "1.0"})
    EXPECT_THROW(parse({"--nodes", bad}).integer("nodes", 1, 9), ConfigError) << bad;
  for (const char* bad : {"nan", "2", "x"})
    EXPECT_THROW(parse({"--nodes", bad}).real("nodes", 0, 1), ConfigError) << bad;
}

TEST(CommandLine, HelpHasUsageOptionsAndExampleOnOneScreen) {
  const std::string help = help_text(program());
  for (const char* part : {"--config FILE", "--set KEY=VALUE", "--print-config", "--nodes N",
                           "--help", "--version", "usage: starling-test --config FILE",
                           "       starling-test list", "example: starling-test list"})
    EXPECT_NE(help.find(part), std::string::npos) << part;
  EXPECT_EQ(help.find("--await"), std::string::npos) << "hidden";
  EXPECT_LE(std::count(help.begin(), help.end(), '\n'), 24);
}

TEST(CommandLine, HelpShowsTheCommandThatTheUserTyped) {
  setenv("STARLING_COMMAND", "starling test", 1);
  const std::string help = help_text(program());
  unsetenv("STARLING_COMMAND");
  EXPECT_NE(help.find("usage: starling test --config FILE"), std::string::npos);
  EXPECT_EQ(help.find("starling-test"), std::string::npos);
}

TEST(CommandLine, VersionShowsCommitCompilerAndLibraries) {
  const std::string version = version_text(program());
  for (const char* part : {"starling-test 0.", "commit ", "compiler ", "libzmq    4.3.4"})
    EXPECT_NE(version.find(part), std::string::npos) << part;
}

TEST(CommandLine, AnExceptionBecomesOneLineAndAnExitCode) {
  const auto thrown = [](const auto& error) {
    testing::internal::CaptureStderr();
    const int code = run({}, [&](const Arguments&) -> int { throw error; });
    return std::pair(code, testing::internal::GetCapturedStderr());
  };
  EXPECT_EQ(thrown(ConfigError("a\nb")), std::pair(2, std::string("starling-test: a b\n")));
  EXPECT_EQ(thrown(SettingsError("s")).first, 2);
  EXPECT_EQ(thrown(GraphError("g")).first, 2);
  EXPECT_EQ(thrown(RunError("r")), std::pair(1, std::string("starling-test: r\n")));
  EXPECT_EQ(thrown(std::bad_alloc()), std::pair(1, std::string("starling-test: out of memory\n")));
  EXPECT_EQ(run({}, [](const Arguments&) { return 4; }), 4);
}

TEST(CommandLine, StoresTheFirstSignal) {
  const volatile std::sig_atomic_t* const signal = catch_signals();
  EXPECT_EQ(*signal, 0);
  std::raise(SIGTERM);
  EXPECT_EQ(*signal, SIGTERM);
  EXPECT_EXIT(std::raise(SIGTERM), testing::ExitedWithCode(signal_exit_code(SIGTERM)), "");
}

TEST(CommandLine, HelpAndVersionEndWithoutRunning) {
  testing::internal::CaptureStdout();
  const auto never = [](const Arguments&) { return 1; };
  EXPECT_EQ(run({"--help"}, never), 0);
  EXPECT_EQ(run({"--version"}, never), 0);
  EXPECT_EQ(testing::internal::GetCapturedStdout(), help_text(program()) + version_text(program()));
}

TEST(ExitCodes, AreAsDocumented) {
  EXPECT_EQ(exit_code(exit_code_of_status("converged")), 0);
  EXPECT_EQ(exit_code(exit_code_of_status("stopped")), 0);
  EXPECT_EQ(exit_code(exit_code_of_status("budget")), 3);
  EXPECT_EQ(exit_code(exit_code_of_status("lost")), 4);
  EXPECT_EQ(exit_code(exit_code_of_status("failed")), 1);
  EXPECT_EQ(signal_exit_code(15), 143);
}

}  // namespace
}  // namespace starling::tests::cli_test
