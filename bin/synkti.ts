import { main } from '@synkti/cli';
import { endSoon } from '@synkti/cli/end';

const END_MS = 5_000;

await main(process.argv.slice(2));
endSoon(
  () => process.stdout.writableLength + process.stderr.writableLength,
  () => {
    if (process.env.SYNKTI_DEBUG !== undefined) {
      process.stderr.write(`Still active: ${process.getActiveResourcesInfo().join(', ')}\n`);
    }
    process.exit();
  },
  (act) => setTimeout(act, END_MS).unref(),
);
