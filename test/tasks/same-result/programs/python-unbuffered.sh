# Unbuffered Python drops the rest of a short write.
python3 -u -c 'for index in range(100): print(index, "ACGT" * 5000)' | hold | cksum
